using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>Divides the commands of an entry into what is logged and what is refused, and joins their outcomes again.</summary>
/// <param name="commands">The commands. They are not changed, because their senders match the outcomes against them.</param>
internal sealed class AdmittedCommands(IReadOnlyList<Command> commands)
{
    /// <summary>By command, the first row that is refused, and the outcome of it and all later ones.</summary>
    private readonly Dictionary<int, (int Row, Outcome Refusal)> _cuts = [];

    /// <summary>
    /// The runs (attempts to send a set of files to a batch) that have had a job refused, and why. Their later jobs in this entry
    /// are refused too, so that each run's jobs stay in order.
    /// </summary>
    private readonly Dictionary<ByteString, Shortage> _refusedRuns = [];

    public IEnumerable<Command> Logged
    {
        get
        {
            for (int index = 0; index < commands.Count; index++)
            {
                if (!_cuts.TryGetValue(index, out (int Row, Outcome Refusal) cut))
                {
                    yield return commands[index];
                }
                else if (cut.Row > 0)
                {
                    yield return FirstFilesOf(commands[index], cut.Row);
                }
            }
        }
    }

    /// <summary>Refuses a job or a sender, and the later files of its command.</summary>
    public void Refuse(in Demand demand, Shortage shortage)
    {
        _cuts.Add(demand.Command, (demand.Row, new Outcome { Code = Code.QueueFull, Shortage = shortage }));
        if (demand.Settings is { Run.IsEmpty: false } job)
        {
            _refusedRuns.TryAdd(job.Run, shortage);
        }
    }

    /// <summary>Refuses a job if an earlier one of its command or its run has been refused.</summary>
    public bool TryRefuseAfterEarlier(in Demand demand)
    {
        if (_cuts.ContainsKey(demand.Command))
        {
            return true;
        }

        if (demand.Settings is not { } job || !_refusedRuns.TryGetValue(job.Run, out Shortage shortage))
        {
            return false;
        }

        Refuse(demand, shortage);
        return true;
    }

    /// <summary>Returns all outcomes, given those of an entry that ends with the <see cref="Logged"/> commands.</summary>
    public Outcome[] Join(Outcome[] logged)
    {
        var outcomes = new Outcome[commands.Count];
        int next = logged.Length - commands.Count + _cuts.Values.Count(cut => cut.Row == 0);
        for (int index = 0; index < outcomes.Length; index++)
        {
            bool isCut = _cuts.TryGetValue(index, out (int Row, Outcome Refusal) cut);
            Outcome? outcome = null;
            if (!isCut || cut.Row > 0)
            {
                outcome = logged[next];
                next++;
            }

            if (isCut && commands[index].EnqueueFiles is { } files)
            {
                outcome ??= new Outcome();
                outcome.Files.Add(Enumerable.Repeat(cut.Refusal, files.Count - cut.Row));
            }

            outcomes[index] = outcome ?? cut.Refusal;
        }

        return outcomes;
    }

    private static Command FirstFilesOf(Command command, int count)
    {
        FileJobs files = command.EnqueueFiles;
        return new Command(command)
        {
            EnqueueFiles = new FileJobs
            {
                Settings = files.Settings,
                Rows = JobRow.ToBytes(JobRow.FromBytes(files.Rows.Span)[..count]),
                Names = { files.Names.Take(count) },
            },
        };
    }
}
