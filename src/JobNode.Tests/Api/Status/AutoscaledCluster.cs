using JobNode.Api.Status;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Scheduler.Eta;

namespace JobNode.Tests.Api.Status;

/// <summary>
/// The closed loop of autoscaling on EC2, in simulated time. The queue, the demand and the scale target are the real code. The
/// lanes, the Auto Scaling group and <c>publish</c> in deploy/instance/ec2.sh are models. All times are in seconds.
/// </summary>
internal sealed class AutoscaledCluster
{
    public const int Voters = 3;
    public const int ChecksBeforeScaleIn = 5;

    private const int LanesPerNode = 16;

    private readonly JobStateMachine _machine = new();
    private readonly List<Chain> _chains = [];

    /// <summary>When each worker of the group joins, or has joined.</summary>
    private readonly List<int> _workers = [];

    private Report? _report;
    private uint _lastId;
    private int _surplusChecks;
    private int _electedAt = -60;

    public double NodeRate { get; init; } = 100e6;

    /// <summary>How much faster a chain runs alone than with all lanes busy.</summary>
    public double ChainSpeedup { get; init; } = 1;

    public int DrainTarget { get; init; } = 600;

    public int LaunchDelay { get; init; } = 120;

    public int WorkersMax { get; init; } = 1_000;

    /// <summary>How many nodes the leader can keep busy.</summary>
    public int FedNodes { get; set; } = int.MaxValue;

    public int Now { get; private set; }

    /// <summary>The group's desired capacity after each check, one a minute.</summary>
    public List<int> Desired { get; } = [];

    /// <summary>The longest time from the enqueue of a job to its end.</summary>
    public int MaxLatency { get; private set; }

    private int Nodes => Voters + _workers.Count(joinsAt => joinsAt <= Now);

    public void Enqueue(int jobs, double iterations)
    {
        Chain[] added = [.. Enumerable.Range(0, jobs).Select(_ => new Chain(new JobId(++_lastId), Now) { Left = iterations })];
        _chains.AddRange(added);
        _chains.Sort((one, other) => (one.Left, one.EnqueuedAt).CompareTo((other.Left, other.EnqueuedAt)));
        Apply(added.Select(chain => new Command
        {
            Enqueue = new() { Id = chain.Id.ToBytes(), Digest = default(Digest512).ToBytes(), Iterations = (ulong)iterations },
        }));
    }

    /// <summary>The group launches their replacements at once.</summary>
    public void LoseWorkers(int count)
    {
        _workers.RemoveRange(0, count);
        _workers.AddRange(Enumerable.Repeat(Now + LaunchDelay, count));
    }

    /// <summary>The new leader has measured nothing yet, and its agent has counted no checks.</summary>
    public void ChangeLeader()
    {
        _electedAt = Now;
        _surplusChecks = 0;
    }

    public void Run(int seconds)
    {
        for (int i = 0; i < seconds; i++)
        {
            Now++;
            Compute();
            if (Now % 60 == 30)
            {
                Scale(BuildReport());
            }
        }
    }

    public void Drain()
    {
        while (_chains.Count > 0)
        {
            Run(1);
        }
    }

    /// <summary>The jobs with the least work left run.</summary>
    private void Compute()
    {
        int lanes = Math.Min(Nodes, FedNodes) * LanesPerNode;
        double speedup = Math.Clamp((double)lanes / _chains.Count, 1, ChainSpeedup);
        foreach (Chain chain in _chains.Take(lanes))
        {
            chain.Left -= speedup * NodeRate / LanesPerNode;
        }

        Chain[] ended = [.. _chains.TakeWhile(chain => chain.Left <= 0)];
        _chains.RemoveRange(0, ended.Length);
        MaxLatency = ended.Select(chain => Now - chain.EnqueuedAt).Append(MaxLatency).Max();
        Apply(ended.Select(chain => new Command
        {
            Complete = new() { Id = chain.Id.ToBytes(), Digest = default(Digest512).ToBytes() },
        }));
    }

    private Report BuildReport()
    {
        Member[] members = [.. Enumerable.Range(0, Nodes).Select(node => new Member
        {
            IsVoter = node < Voters,
            Threads = 2,
            Lanes = LanesPerNode,
            FullRate = NodeRate,
            ChainRate = ChainSpeedup * NodeRate / LanesPerNode,
        })];
        var report = new Report
        {
            Members = { members },
            Totals = members.ToTotals(),
            Pending = (ulong)_chains.Count,
            IterationsLeft = _chains.Sum(chain => chain.Left),
        };
        if (Now - _electedAt > 1)
        {
            Estimate(members).AddDemand(report, TimeSpan.FromSeconds(DrainTarget));
        }

        double share = (double)FedNodes / Nodes;
        bool isSaturated = share < 0.75 && _chains.Count >= Nodes * LanesPerNode && Now - _electedAt > 8;
        report.FedShare = isSaturated ? share : 0;
        report.SetFedRate(_report, TimeSpan.FromMinutes(1));
        _report = report.Summarize();
        return _report;
    }

    private EtaSnapshot Estimate(Member[] members)
    {
        // In a real cluster, checkpoints and probes advance the log's clock every few seconds.
        Apply([new Command { Release = "probe" }]);
        var state = new DispatcherSnapshot(
            members,
            _chains.ToDictionary(
                chain => chain.Id, chain => new StartedJob(ulong.MaxValue, (ulong)chain.Left, IsOverdue: false, 1)));
        var backlog = new Backlog(state.LongJobs);
        while (backlog.Read(_machine.Tables))
        {
        }

        return EtaSnapshot.Create(state, backlog, TimeSpan.FromSeconds(Now), last: null);
    }

    private void Scale(Report report)
    {
        int wanted = Math.Clamp(ScaleTarget.Of(report, TimeSpan.FromSeconds(DrainTarget)).Nodes - Voters, 0, WorkersMax);
        if (wanted >= _workers.Count)
        {
            _workers.AddRange(Enumerable.Repeat(Now + LaunchDelay, wanted - _workers.Count));
            _surplusChecks = 0;
        }
        else if (++_surplusChecks == ChecksBeforeScaleIn)
        {
            _workers.RemoveRange(0, _workers.Count - wanted);
            _surplusChecks = 0;
        }

        Desired.Add(_workers.Count);
    }

    private void Apply(IEnumerable<Command> commands) =>
        _machine.Apply(new Entry { TimeMs = 1 + (Now * 1_000L), Commands = { commands } });

    private sealed record Chain(JobId Id, int EnqueuedAt)
    {
        public double Left { get; set; }
    }
}
