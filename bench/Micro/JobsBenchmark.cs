using BenchmarkDotNet.Attributes;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Bench.Micro;

/// <summary>Measures a job's lifecycle in the state machine, and snapshots, at two state sizes.</summary>
[MemoryDiagnoser]
public class JobsBenchmark
{
    private const int JobsPerEntry = 1000;

    private readonly JobStateMachine _machine = new();
    private Entry _lifecycle = new();
    private byte[] _snapshot = [];

    [Params(1_000, 1_000_000)]
    public int StoredJobs { get; set; }

    [GlobalSetup]
    public void Setup()
    {
        for (int job = 1; job <= StoredJobs; job++)
        {
            _machine.Apply(new Entry { TimeMs = 1, Commands = { new Command { Enqueue = NewJob(job) } } });
        }

        // This entry leaves the state as it found it, so it can be applied repeatedly.
        Job[] jobs = [.. Enumerable.Range(StoredJobs + 1, JobsPerEntry).Select(NewJob)];
        _lifecycle = new Entry
        {
            TimeMs = 1,
            Commands =
            {
                jobs.Select(job => new Command { Enqueue = job }),
                jobs.Select(job => new Command { Complete = new ChainState { Id = job.Id, Digest = job.Digest } }),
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
