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
    private int _lastFileId;
    private int _lastLease = 100;

    /// <summary>The most recent nonzero <see cref="Outcome.EmptyPull"/>.</summary>
    public ulong LastEmptyPull { get; set; }

    /// <summary>Returns the key of the batch named "batchN".</summary>
    public Func<int, ByteString> BatchKeyOf { get; init; } = Number;

    /// <summary>Whether most commands belong to runs, so that many of those finish and meet each other's jobs.</summary>
    public bool IsMostlyRuns { get; init; }

    /// <summary>Whether most commands lease results and hand them back.</summary>
    public bool IsMostlyNacks { get; init; }

    /// <summary>Whether some jobs are secret or long. A secret one mostly has a batch of its own, but may try any.</summary>
    public bool HasSecretAndLongJobs { get; init; }

    /// <summary>Whether most commands send, advance, cancel and evict files with proofs, some of which become long.</summary>
    public bool IsMostlyChains { get; init; }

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
            3 or 4 => new Command { Bury = new Bury { Max = 3 } },
            5 when !IsMostlyRuns => new Command { ExpireTombstones = new() { FinishedBeforeMs = _timeMs - 100, Max = 2 } },
            < 18 when HasSecretAndLongJobs => NextSecretOrLong(),
            < 48 when IsMostlyChains => NextOfChain(),
            < 48 when IsMostlyNacks => NextOfConsumer(),
            < 20 => NextOfRun(),
            < 46 when IsMostlyRuns => NextOfRun(),
            < 50 when IsMostlyRuns => NextLoss(),
            _ => NextKind(),
        };
        (command.Caller, command.IsConfined) = (AnyClient(), _random.Next(4) == 0 && command.KindCase
            is Command.KindOneofCase.Cancel or Command.KindOneofCase.Acknowledgement);
        return command;
    }

    /// <summary><see cref="Next"/> leaves these out, since no job depends on them, and they would close a test's
    /// cluster.</summary>
    public Command NextConfigChange()
    {
        int number = _random.Next(1, 4);
        var grant = new Grant { Hash = Number(number), Name = AnyClient(), ExpiresMs = _timeMs };
        ConfigChange change = _random.Next(7) switch
        {
            0 => new() { AddToken = grant },
            1 => new() { AddInvitation = grant },
            2 => new() { RemoveGrant = grant.Hash },
            3 => new() { Setting = new SettingValue { Flag = "max-jobs", Text = number == 1 ? "" : $"{number}" } },
            4 => new() { Enroll = new EnrolledNode { Identity = $"{number}", ExpiresMs = _timeMs + 500 } },
            5 => new() { Revoke = $"{number}" },
            _ => new() { Found = new ClusterConfig { Authority = grant.Hash, Invitations = { grant } } },
        };
        return new Command { ChangeRules = change };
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

    private Command NextSecretOrLong() => _random.Next(6) switch
    {
        0 => new Command { EnqueueWithHash = new Job(AnyJob()) { IsSecret = true, HasProof = _random.Next(2) == 0 } },
        1 or 2 => new Command { EnqueueWithHash = new Job(AnyJob(batch: 3)) { IsSecret = true } },
        3 => new Command { EnqueueWithHash = new Job(AnyJob()) { Iterations = 1_000_000_000, Result = AnyDigest() } },
        _ => new Command
        {
            ExpireShort = new() { Expire = new Expire { FinishedBeforeMs = AnyCutoff(), Max = (uint)_random.Next(1, 6) } },
        },
    };

    private Command NextOfChain() => _random.Next(16) switch
    {
        < 4 => new Command { EnqueueFile = AnyChain() },
        4 => new Command { EnqueueFiles = FileJobsOf(AnyChain(), AnyChain()) },
        < 8 => new Command { Checkpoint = new(AnyProgress()) { Id = RecentFileId() } },
        < 11 => new Command { Checkpoint = new(AnyProgress()) { Id = RecentFileId(), Done = 1_000_000_000 } },
        < 14 => new Command { Cancel = RecentFileId() },
        14 => new Command { BurySparingChains = new Bury { Max = 2 } },
        _ => new Command { ExpireSparingChains = new() { Expire = new Expire { FinishedBeforeMs = AnyCutoff(), Max = 3 } } },
    };

    /// <summary>A file of the latest run or of none. Its key says whether it may become long.</summary>
    private Job AnyChain()
    {
        Sender sender = SenderOf(Math.Max(1, _lastRun)).Sender;
        int file = _random.Next(4);
        return new Job(AnyFileOf(sender, count: 1))
        {
            Key = Number(20 + file),
            Iterations = file < 2 ? 1_000_000_001UL : 12,
            HasProof = true,
            Continues = _random.Next(4) > 0,
            Run = _random.Next(2) == 0 ? sender.Run : ByteString.Empty,
        };
    }

    private ByteString RecentFileId() => Number(1 + (Math.Max(0, _lastFileId - _random.Next(1, 5)) % _ids));

    private Command NextOfConsumer() => _random.Next(20) switch
    {
        < 5 => new Command { Enqueue = new Job(AnyJob()) { Iterations = 1 } },
        < 11 => new Command { Lease = new Lease { Pull = new(AnyPull()) { Key = Number(++_lastLease) }, DurationMs = 100 } },
        < 13 => new Command { Nack = AnyNack() },
        < 16 => new Command { NackAhead = new Nack(AnyNack()) { DelayMs = 30 * (uint)_random.Next(4) } },
        < 18 => new Command { Nack = new Nack(AnyNack()) { DelayMs = 30 * (uint)_random.Next(4) } },
        18 => new Command { JumpMs = _random.Next(1, 50) },
        _ => new Command { RewindClock = true },
    };

    private Nack AnyNack() =>
        new() { Key = Number(_lastLease - _random.Next(2)), Jobs = { Enumerable.Range(0, _ids).Select(_ => AnyId()) } };

    /// <summary>Uses one of the latest few runs, or the sender of one without its run.</summary>
    private Command NextOfRun()
    {
        int kind = _random.Next(24);
        if (kind < 3)
        {
            _lastRun++;
        }

        int run = kind < 3 ? _lastRun : Math.Max(1, _lastRun - Math.Max(0, _random.Next(-4, 3)));
        (Sender sender, int count) = SenderOf(run);
        Sender withoutRun = new(sender) { Run = ByteString.Empty };
        var leftovers = new Leftovers { Run = sender.Run, Jobs = { Enumerable.Range(0, 6).Select(_ => AnyId()) } };
        bool isOld = _random.Next(4) == 0;
        return kind switch
        {
            < 3 when isOld => new Command { BeginRun = sender },
            < 3 => new Command { BeginSending = sender },
            < 7 when isOld => new Command { FinishRun = sender },
            < 7 => new Command { FinishSending = new RunEnd { Sender = sender, Unrelated = { AnyRunNumbers() } } },
            7 when isOld => new Command { Supersede = leftovers },
            7 or 8 => new Command { Replace = leftovers },
            9 when isOld => new Command { AddSender = withoutRun },
            9 => _random.Next(2) == 0 ? new Command { BeginSending = withoutRun } : new Command { RemoveSender = sender },
            10 => new Command { EnqueueFile = AnyFileOf(withoutRun, count) },
            11 or 12 => new Command { EnqueueWithHash = new Job(AnyFileOf(sender, count)) { SourceKey = 0 } },
            < 17 => new Command { EnqueueFiles = FileJobsOf(AnyFileOf(sender, count), AnyFileOf(sender, count)) },
            _ => new Command { EnqueueFile = AnyFileOf(sender, count) },
        };
    }

    /// <summary>A run has one of two batches, clients, sources and iteration counts, and mostly the first.</summary>
    private (Sender Sender, int Count) SenderOf(int run)
    {
        var traits = new Random((seed * 1_000) + run);
        int OneOrRarelyTwo(int odds) => traits.Next(odds) == 0 ? 2 : 1;
        int batch = OneOrRarelyTwo(8);
        int source = OneOrRarelyTwo(4);
        var sender = new Sender
        {
            Batch = $"batch{batch}",
            BatchKey = BatchKeyOf(batch),
            Client = $"client{OneOrRarelyTwo(6)}",
            Source = $"{source}",
            SourceKey = (ulong)source,
            Files = (ulong)traits.Next(3),
            Run = Number(run),
            HasOwnKeys = traits.Next(3) > 0,
            Replaces = traits.Next(4) == 0,
        };
        return (sender, OneOrRarelyTwo(3));
    }

    /// <summary>A key that a client chooses may be that of another client or batch, so some keys leave those out.</summary>
    private Job AnyFileOf(Sender sender, int count)
    {
        int file = _random.Next(5);
        int scope = _random.Next(6) == 0 ? 0 : (1_000 * sender.Batch[^1]) + (100_000 * sender.Client[^1]);
        return new Job
        {
            Id = Number(1 + (_lastFileId++ % _ids)),
            Key = Number(100 + (10 * file) + count + scope),
            Digest = Digest(0),
            Iterations = (ulong)count,
            Name = _random.Next(15) == 0 ? "" : $"{(_random.Next(2) == 0 ? "./" : "")}file{file}",
            Batch = sender.Batch,
            BatchKey = sender.BatchKey,
            Client = (uint)_random.Next(3),
            ClientName = sender.Client,
            ClientJobsMax = _random.Next(8) == 0 ? 4U : 0,
            SourceKey = sender.SourceKey,
            Run = sender.Run,
            Result = count > 1 && _random.Next(3) == 0 ? AnyDigest() : ByteString.Empty,
            ComputedBy = AnyNode(),
        };
    }

    private ulong[] AnyRunNumbers() =>
        [.. Enumerable.Range(1, _lastRun).Where(_ => _random.Next(6) == 0).Select(number => (ulong)number)];

    /// <summary>Cancels jobs of the batch that most runs use, or lets the oldest results expire.</summary>
    private Command NextLoss() => _random.Next(2) == 0
        ? new Command { CancelBatch = new CancelBatch { BatchKey = BatchKeyOf(1), Max = 2 } }
        : new Command { Expire = new Expire { FinishedBeforeMs = AnyCutoff(), UnpulledBeforeMs = AnyCutoff(), Max = 2 } };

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
