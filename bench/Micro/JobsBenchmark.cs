using BenchmarkDotNet.Attributes;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Bench.Micro;

/// <summary>The cost of a job in a large replicated state, and of a snapshot of that state.</summary>
[MemoryDiagnoser]
public class JobsBenchmark
{
    private const int JobsPerEntry = 1000;

    private readonly JobStateMachine _machine = new();
    private Entry _lifecycle = new();
    private byte[] _snapshot = [];

    [Params(1_000, 1_000_000)]
    public int Held { get; set; }

    [GlobalSetup]
    public void Setup()
    {
        for (int job = 1; job <= Held; job++)
        {
            _machine.Apply(new Entry { TimeMs = 1, Commands = { new Command { Enqueue = NewJob(job) } } });
        }

        // Restores the original state, so that the same commands can be applied again.
        Job[] jobs = [.. Enumerable.Range(Held + 1, JobsPerEntry).Select(NewJob)];
        _lifecycle = new Entry
        {
            TimeMs = 1,
            Commands =
            {
                jobs.Select(job => new Command { Enqueue = job }),
                jobs.Select(job => new Command { Complete = job }),
                new Command { Pull = new Pull { Key = IdOf(1), Top = JobsPerEntry } },
                new Command { Expire = new Expire { FinishedBeforeMs = 2, Max = JobsPerEntry + 1 } },
            },
        };
        using var snapshot = new MemoryStream();
        new JobSnapshot(_machine.Tables).Write(snapshot);
        _snapshot = snapshot.ToArray();
    }

    [Benchmark(OperationsPerInvoke = JobsPerEntry)]
    public void EnqueueCompletePullExpire() => _machine.Apply(_lifecycle);

    [Benchmark]
    public void WriteSnapshot() => new JobSnapshot(_machine.Tables).Write(Stream.Null);

    [Benchmark]
    public void ReadSnapshot() => JobSnapshot.Read(new MemoryStream(_snapshot));

    private static Job NewJob(int number) => new()
    {
        Id = IdOf(number),
        Digest = ByteString.CopyFrom(new byte[Digest512.SizeBytes]),
        Iterations = 1000,
    };

    private static ByteString IdOf(int number) => new JobId(new UInt128(1, (ulong)number)).ToBytes();
}
