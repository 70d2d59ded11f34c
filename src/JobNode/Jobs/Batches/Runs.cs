using System.Runtime.InteropServices;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>
/// Keeps one rule: once a run has finished, its part of the batch is what that run sent. A job belongs to the last run that sent
/// it. So when a run finishes, the earlier runs of its source hold exactly the jobs that it did not send, and are superseded.
/// </summary>
/// <remarks>
/// Each run has its own totals, so superseding it takes constant time however many jobs it has. Those jobs stay in every queue;
/// only <see cref="Listing"/> and the lists of a batch leave them out.
/// </remarks>
internal sealed class Runs(Labels labels)
{
    /// <summary>
    /// How many idle runs a client keeps in a batch. Such a run may still be sending beside a newer one, or its jobs may have
    /// expired, which only a repeat of its source can make up for.
    /// </summary>
    private const int MaxIdle = 256;

    /// <summary>Bounds a search among the runs of one source, which are many only if their settings or clients differ.</summary>
    private const int MaxSearched = 1_000;

    private readonly Dictionary<UInt128, RunTotals> _batches = [];
    private readonly Dictionary<UInt128, RunPart> _parts = [];

    /// <summary>The runs that are not superseded.</summary>
    private readonly SortedSet<(UInt128 Batch, ulong Source, UInt128 Part, ulong Number, int Slot)> _current = [];

    public Table<Run> Records { get; } = new();

    /// <summary>The number of the latest run.</summary>
    public ulong LastNumber { get; set; }

    public ref readonly Run this[int slot] => ref Records[slot];

    /// <summary>Returns the totals of a client's runs in a batch, or everybody's. Null if there are none.</summary>
    public RunTotals? TotalsOf(UInt128 batch, string? client) =>
        client is null ? _batches.GetValueOrDefault(batch) : _parts.GetValueOrDefault(RunPart.KeyOf(batch, client));

    /// <summary>Lists the current runs of a source, of any client.</summary>
    public IEnumerable<Run> OfSource(UInt128 batch, ulong source) =>
        Find((batch, source, 0, 0, 0), (batch, source, UInt128.MaxValue, 0, 0)).Select(slot => this[slot]);

    /// <summary>Returns the slot of a run, or -1 unless it is this client's in this batch.</summary>
    public int Find(UInt128 key, UInt128 batch, string client) =>
        Records.Find(key) is >= 0 and int slot && this[slot].Part.Batch == batch && this[slot].Part.Client == client ? slot : -1;

    /// <summary>Adds the run of a new sender.</summary>
    public void Begin(Sender sender) => Add(new RunState
    {
        Key = sender.Run,
        Number = ++LastNumber,
        BatchKey = sender.BatchKey,
        Client = sender.Client,
        SourceKey = sender.SourceKey,
        Machine = sender.Machine,
        Files = (long)sender.Files,
        HasSender = true,
    });

    /// <summary>Adds a run without its jobs, and returns its slot.</summary>
    public int Add(RunState state)
    {
        UInt128 batch = state.BatchKey.ToUInt128();
        RunTotals whole = CollectionsMarshal.GetValueRefOrAddDefault(_batches, batch, out _) ??= new();
        RunPart part = CollectionsMarshal.GetValueRefOrAddDefault(_parts, RunPart.KeyOf(batch, state.Client), out _)
            ??= new(batch, state.Client, whole);
        (part.Count, whole.Count) = (part.Count + 1, whole.Count + 1);
        int slot = Records.Add(Run.From(state, part));
        Index(slot, 1);
        return slot;
    }

    /// <summary>Finds the idle runs once all jobs have been restored.</summary>
    public void IndexRestored()
    {
        for (int slot = 0; slot < Records.SlotCount; slot++)
        {
            if (this[slot] is { HasSender: false, Jobs.Retained: 0 } run)
            {
                run.Part.Idle.Add(run.Number, slot);
            }
        }
    }

    /// <summary>Whether a job must stay where it is, because a newer run of the same source has sent it.</summary>
    /// <param name="slot">The run that sends the job, or -1.</param>
    /// <param name="holder">The run that has it, or -1.</param>
    public bool IsOvertaken(int slot, int holder) =>
        slot >= 0 && holder >= 0 && this[holder].Source == this[slot].Source && this[holder].Number > this[slot].Number;

    /// <summary>Counts a file of a run. A retry may count it twice, which does no harm.</summary>
    /// <param name="slot">The run.</param>
    /// <param name="job">The file's job.</param>
    /// <param name="holder">The run that had the job, or -1.</param>
    public void OnSent(int slot, in JobRecord job, int holder)
    {
        ref readonly Run run = ref this[slot];
        Records.Replace(slot, run with
        {
            Sent = run.Sent + 1,
            Settings = run.Sent == 0 ? Run.SettingsOf(job) : run.Settings,
            Overlap = holder >= 0 && this[holder].Source != run.Source ? this[holder].Key : run.Overlap,
        });
    }

    /// <summary>Adds a job to its run's counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(int slot, in JobRecord job, int delta)
    {
        ref readonly Run run = ref this[slot];
        if (run.Jobs.Retained == 0 && !run.HasSender)
        {
            run.Part.Idle.Remove(run.Number);
        }

        run.Jobs.UpdateCounts(job, delta);
        if (run.IsSuperseded)
        {
            run.Part.Superseded.UpdateCounts(job, delta);
            run.Part.Whole.Superseded.UpdateCounts(job, delta);
        }
    }

    /// <summary>Keeps counting a job that <see cref="UpdateCounts"/> has subtracted for good.</summary>
    public void OnEvicted(int slot, in JobRecord job)
    {
        ref readonly Run run = ref this[slot];
        AddEvicted(run.Part, run.IsSuperseded ? default : Evictions.Of(job));
        Records.Replace(slot, run with { Evicted = run.Evicted + Evictions.Of(job) });
    }

    /// <summary>Ends a run that has sent as many files as it announced, and supersedes the earlier ones of its source.</summary>
    /// <remarks>A run with other settings stays only if it is finished and whole, since nothing could repair it.</remarks>
    public RunReport Finish(int slot)
    {
        Run run = this[slot];
        if (!run.IsFinished && run.Sent >= run.Files)
        {
            // A run that was still sending may have been superseded by one with other settings.
            bool isSuperseded = run.IsSuperseded && (!run.IsWhole || Find(run, run.Number + 1, ulong.MaxValue)
                .Exists(newer => this[newer] is { IsFinished: true } other && other.Settings == run.Settings));
            List<int> earlier = isSuperseded ? [] : Find(run, 0, run.Number - 1).FindAll(older =>
                this[older] is not { IsFinished: true, IsWhole: true } other || other.Settings == run.Settings);
            Update(slot, run = run with
            {
                IsFinished = true,
                IsSuperseded = isSuperseded,
                Files = Math.Max(run.Files, run.Jobs.Retained),
                SupersededJobs = earlier.Sum(older => (long)this[older].Jobs.Retained),
            });
            earlier.ForEach(older => Update(older, this[older] with { IsSuperseded = true }));
            earlier.ConvertAll(older => this[older].Key).ForEach(Tidy);
        }

        return new RunReport
        {
            Run = run.ToState(),
            Cancelled = run.Jobs[JobState.Cancelled],
            SupersededPending = run.Part.Superseded[JobState.Pending],
            LeftInOverlap = Records.Find(run.Overlap) is >= 0 and int overlap && !this[overlap].IsSuperseded
                ? this[overlap].Jobs.Retained
                : 0,
        };
    }

    /// <summary>Call when a sender has been removed or replaced.</summary>
    public void Release(Sender sender)
    {
        if (Records.Find(sender.Run.ToUInt128()) is >= 0 and int slot)
        {
            Records.Replace(slot, this[slot] with { HasSender = false });
            Tidy(this[slot].Key);
        }
    }

    /// <summary>Call when a run may have become idle. Forgets it unless it still matters.</summary>
    public void Tidy(UInt128 key)
    {
        if (Records.Find(key) is not (>= 0 and int slot) || this[slot] is not { HasSender: false, Jobs.Retained: 0 } run)
        {
            return;
        }

        run.Part.Idle[run.Number] = slot;
        if (run.IsFinished && (run.IsSuperseded || run.Evicted.Count == 0))
        {
            Remove(slot);
        }
        else if (run.Part.Idle.Count > MaxIdle)
        {
            Remove(run.Part.Idle.GetValueAtIndex(0));
        }

        Tidy(run.Part.Batch, run.Part.Client);
    }

    /// <summary>Forgets a client's runs once it has neither jobs nor senders in the batch.</summary>
    public void Tidy(UInt128 batch, string client)
    {
        if (TotalsOf(batch, client) is RunPart part && part.Idle.Count == part.Count && !labels.HasJobsOf(client, batch))
        {
            part.Idle.Values.ToList().ForEach(Remove);
        }
    }

    private static void AddEvicted(RunPart part, Evictions jobs) =>
        (part.Evicted, part.Whole.Evicted) = (part.Evicted + jobs, part.Whole.Evicted + jobs);

    /// <summary>Finds the current runs with the same client and source, and a number in a range.</summary>
    private List<int> Find(in Run run, ulong first, ulong last) => Find(
        (run.Part.Batch, run.Source, run.Part.Key, first, 0), (run.Part.Batch, run.Source, run.Part.Key, last, int.MaxValue));

    /// <summary>Returns the last slots in a range, from the back. A loop, because LINQ would count the whole view.</summary>
    private List<int> Find((UInt128, ulong, UInt128, ulong, int) first, (UInt128, ulong, UInt128, ulong, int) last)
    {
        List<int> slots = [];
        foreach ((_, _, _, _, int slot) in _current.GetViewBetween(first, last).Reverse().Take(MaxSearched))
        {
            slots.Add(slot);
        }

        return slots;
    }

    private void Update(int slot, in Run run)
    {
        Index(slot, -1);
        Records.Replace(slot, run);
        Index(slot, 1);
    }

    /// <summary>Adds a run to the index and the totals (delta = 1) or subtracts it (delta = -1).</summary>
    private void Index(int slot, int delta)
    {
        ref readonly Run run = ref this[slot];
        if (run.IsSuperseded)
        {
            run.Part.Superseded.Add(run.Jobs, delta);
            run.Part.Whole.Superseded.Add(run.Jobs, delta);
            return;
        }

        (UInt128, ulong, UInt128, ulong, int) entry = (run.Part.Batch, run.Source, run.Part.Key, run.Number, slot);
        _ = delta > 0 ? _current.Add(entry) : _current.Remove(entry);
        AddEvicted(run.Part, run.Evicted * delta);
    }

    /// <summary>Forgets an idle run. The batch goes on counting its evicted jobs, as it does those without a run.</summary>
    private void Remove(int slot)
    {
        Run run = this[slot];
        Index(slot, -1);
        Records.Remove(slot);
        run.Part.Idle.Remove(run.Number);
        if (run is { IsSuperseded: false, Evicted.Count: > 0 })
        {
            labels.AddEvicted(run.Part.Batch, run.Part.Client, run.Evicted);
        }

        if (--run.Part.Count == 0)
        {
            _parts.Remove(run.Part.Key);
        }

        if (--run.Part.Whole.Count == 0)
        {
            _batches.Remove(run.Part.Batch);
        }
    }
}
