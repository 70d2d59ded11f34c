using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs;

/// <summary>Generates random commands over so few IDs, keys, results and times that they collide constantly.</summary>
internal sealed class RandomCommands(int seed)
{
    private readonly Random _random = new(seed);
    private readonly int _ids = new Random(seed).Next(4, 60);
    private long _timeMs = 1_000;
    private int _lastRun;

    /// <summary>The most recent nonzero <see cref="Outcome.EmptyPull"/>.</summary>
    public ulong LastEmptyPull { get; set; }

    /// <summary>Returns the key of the batch named "batchN".</summary>
    public Func<int, ByteString> BatchKeyOf { get; init; } = Number;

    /// <summary>Whether there are runs and jobs with results, which <see cref="ReferenceModel"/> does not know.</summary>
    public bool HasRuns { get; init; } = true;

    /// <summary>Returns a timestamp that occasionally goes backward, as it can after a leader change.</summary>
    public long NextTimeMs()
    {
        _timeMs += _random.Next(20);
        return _random.Next(10) == 0 ? _timeMs - _random.Next(500) : _timeMs;
    }

    /// <summary>Now and then switches the rules, so that histories run under the old rules, the new ones, and both.</summary>
    public Command Next()
    {
        Command command = _random.Next(60) switch
        {
            0 => NameClients(),
            1 => new Command { UseFairLimits = true },
            2 => new Command { EvictCancelled = 2 },
            < 20 when HasRuns => NextOfRun(),
            _ => NextKind(),
        };
        (command.Caller, command.IsConfined) = (AnyClient(), _random.Next(4) == 0 && command.KindCase
            is Command.KindOneofCase.Cancel or Command.KindOneofCase.Acknowledgement);
        return command;
    }

    /// <summary>Takes the settings from the first file.</summary>
    public static FileJobs FileJobsOf(params Job[] files)
    {
        var settings = new Job(files[0]) { Name = "" };
        settings.Id = settings.Key = settings.Digest = settings.Result = ByteString.Empty;
        return new FileJobs
        {
            Settings = settings,
            Rows = JobRow.ToBytes([.. files.Select(JobRow.Of)]),
            Names = { files.Select(file => file.Name) },
            Paths = { files.Select(file => file.Path) },
            LegacyKeys = { files.Select(file => file.LegacyKey) },
        };
    }

    /// <summary>Names the three buckets that the commands use.</summary>
    public static Command NameClients() => new()
    {
        NameClients = new NameClients
        {
            Names = { Enumerable.Range(0, 3).Select(i => new ClientName { Client = (uint)i, Name = $"client{i}" }) },
        },
    };

    /// <summary>Uses one of the latest few runs, which have one of two clients, sources and counts.</summary>
    private Command NextOfRun()
    {
        int kind = _random.Next(12);
        int run = kind < 2 ? ++_lastRun : Math.Max(1, _lastRun - _random.Next(3));
        var traits = new Random(run);
        (string client, int source, int count, int file) =
            ($"client{traits.Next(2)}", traits.Next(1, 3), traits.Next(1, 3), _random.Next(4));
        var sender = new Sender
        {
            Batch = "batch1",
            BatchKey = BatchKeyOf(1),
            Client = client,
            Source = $"{source}",
            SourceKey = (ulong)source,
            Files = (ulong)traits.Next(3),
            Run = Number(run),
        };
        var job = new Job(AnyJob(batch: 1))
        {
            Key = Number(100 + (10 * file) + count),
            Digest = Digest(0),
            Iterations = (ulong)count,
            Priority = 0,
            ClientName = client,
            SourceKey = sender.SourceKey,
            Run = sender.Run,
            Result = count > 1 && _random.Next(2) == 0 ? AnyDigest() : ByteString.Empty,
            ComputedBy = AnyNode(),
        };
        return kind switch
        {
            < 2 => new Command { BeginRun = sender },
            < 4 => new Command { FinishRun = sender },
            < 5 when file < 2 => new Command { RemoveSender = sender },
            < 5 => new Command { Supersede = new Leftovers { Run = sender.Run, Jobs = { AnyId(), AnyId(), AnyId() } } },
            < 7 => new Command
            {
                EnqueueFiles = FileJobsOf(job, new Job(job) { Id = AnyId(), Key = Number(140 + count), Name = "other" }),
            },
            _ => new Command { EnqueueFile = job },
        };
    }

    private Command NextKind() => _random.Next(100) switch
    {
        < 4 => new Command { EnqueueWithHash = new Job(AnyJob()) { Hash = HashKind.Sha256, HasProof = _random.Next(4) == 0 } },
        < 12 => new Command { EnqueueFile = AnyFile() },
        < 14 => _random.Next(2) == 0 ? new Command { AddSender = AnySender() } : new Command { RemoveSender = AnySender() },
        < 29 => new Command { Enqueue = AnyJob() },
        < 32 => new Command { Change = AnyChange() },
        < 33 => _random.Next(2) == 0 ? new Command { Pause = AnyPause() } : new Command { Resume = AnyPause() },
        < 35 => new Command { EnqueueWithProof = AnyJob() },
        < 53 => new Command { Complete = new() { Id = AnyId(), Digest = AnyDigest() } },
        < 65 => new Command { Checkpoint = AnyProgress() },
        < 71 => new Command { Recall = AnyProgress() },
        < 78 => new Command { Pull = AnyPull() },
        < 83 => new Command { Lease = new Lease { Pull = AnyPull(), DurationMs = (uint)_random.Next(1, 200) } },
        < 86 => new Command
        {
            Acknowledgement = new Acknowledgement
            {
                Key = Number(_random.Next(20, 40)),
                Jobs = { Enumerable.Range(0, _random.Next(1, 5)).Select(_ => AnyId()) },
                Client = new ClientName { Name = AnyClient() },
            },
        },
        < 88 => new Command { Cancel = AnyId() },
        < 89 => new Command
        {
            CancelBatch = new CancelBatch { BatchKey = BatchKeyOf(_random.Next(1, 4)), Max = (uint)_random.Next(1, 5) },
        },
        < 91 => new Command { Quarantine = new Quarantine { Node = AnyNode(), Reason = $"reason {_random.Next(3)}" } },
        < 93 => new Command { Release = AnyNode() },
        < 94 => _random.Next(2) == 0 ? new Command { RewindClock = true } : new Command { JumpMs = _random.Next(1, 50) },
        _ => new Command
        {
            Expire = new Expire
            {
                FinishedBeforeMs = AnyCutoff(),
                UnpulledBeforeMs = _random.Next(2) == 0 ? 0 : AnyCutoff(),
                Max = (uint)_random.Next(1, 20),
            },
        },
    };

    /// <summary>Encodes an ID or key. Zero means none.</summary>
    public static ByteString Number(int value) => ((UInt128)value).ToBytes();

    public static ByteString Digest(int value)
    {
        byte[] digest = new byte[Digest512.SizeBytes];
        BitConverter.TryWriteBytes(digest.AsSpan(8), value + 1);
        return ByteString.CopyFrom(digest);
    }

    private Job AnyJob() => AnyJob(Math.Max(0, _random.Next(-4, 4)));

    private Job AnyJob(int batch) => new()
    {
        Id = AnyId(),
        Digest = AnyDigest(),
        Iterations = (ulong)_random.Next(1, 12),
        Priority = (uint)_random.Next(Limits.MaxPriority + 1),
        Client = (uint)_random.Next(3),
        ClientName = AnyClient(),
        IsGlobalPriority = _random.Next(4) == 0,
        ClientJobsMax = (uint)_random.Next(4) * 4,
        Key = Number(Math.Max(0, _random.Next(-20, 10))),
        Name = new string('n', _random.Next(3) * 100),
        Batch = batch == 0 ? "" : $"batch{batch}",
        BatchKey = batch == 0 ? Number(0) : BatchKeyOf(batch),
    };

    /// <summary>Files with the same key have the same settings, so that they meet their cancelled jobs.</summary>
    private Job AnyFile() =>
        new(AnyJob()) { Key = Number(_random.Next(10, 13)), Digest = Digest(0), Iterations = 9, Priority = 0, SourceKey = 1 };

    private Sender AnySender() => AnySender(_random.Next(1, 4));

    private Sender AnySender(int batch) => new()
    {
        Batch = $"batch{batch}",
        BatchKey = BatchKeyOf(batch),
        Client = AnyClient(),
        SourceKey = (ulong)_random.Next(1, 3),
        Files = (ulong)_random.Next(3),
    };

    private Pull AnyPull() => new()
    {
        Key = Number(_random.Next(1, 12)),
        Top = (uint)_random.Next(1, 8),
        Newest = _random.Next(2) == 0,
        BatchKey = AnyBatch(),
        Client = new ClientName { Name = AnyClient() },
        Fence = _random.Next(2) == 0 ? LastEmptyPull : 0,
        Owner = _random.Next(2) == 0 ? null : new Owner { Name = AnyClient(), IsPreference = _random.Next(2) == 0 },
    };

    private Change AnyChange() => new()
    {
        Kind = (ChangeKind)_random.Next(4),
        Jobs = { Enumerable.Range(0, _random.Next(1, 5)).Select(_ => AnyId()) },
        Priority = (uint)_random.Next(Limits.MaxPriority + 1),
        IsGlobalPriority = _random.Next(4) == 0,
        ByOperator = _random.Next(2) == 0,
    };

    private Pause AnyPause()
    {
        var pause = new Pause { BatchKey = AnyBatch(), ByOperator = _random.Next(2) == 0, Name = $"rule {_random.Next(9)}" };
        if (_random.Next(2) == 0)
        {
            (pause.Client, pause.ClientName) = ((uint)_random.Next(3), AnyClient());
        }

        return pause;
    }

    private ChainState AnyProgress() => new() { Id = AnyId(), Digest = AnyDigest(), Done = (ulong)_random.Next(1, 12) };

    private ByteString AnyId() => Number(1 + _random.Next(_ids));

    private ByteString AnyBatch() => _random.Next(-4, 4) is > 0 and int batch ? BatchKeyOf(batch) : Number(0);

    private ByteString AnyDigest() => Digest(_random.Next(2));

    private string AnyClient() => $"client{_random.Next(5)}";

    private string AnyNode() => $"node{_random.Next(3)}";

    private long AnyCutoff() => Math.Max(0, _timeMs - _random.Next(300));
}
