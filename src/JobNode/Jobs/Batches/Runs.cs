using System.Runtime.InteropServices;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>
/// The runs, and which of them are superseded. A job belongs to the last run that sent it. So when a run finishes, the earlier
/// runs of its source hold exactly the jobs that it did not send, and <see cref="Superseding"/> decides which leave the list.
/// </summary>
/// <remarks>
/// Each run has its own totals, so superseding it takes constant time however many jobs it has. Those jobs stay in every queue;
/// only <see cref="Listing"/> and the lists of a batch leave them out.
/// </remarks>
internal sealed class Runs(BatchStore batches)
{
    /// <summary>
    /// How many idle runs a client keeps in a batch. Such a run may still be sending beside a newer one, or its jobs may have
    /// expired, which only a repeat of its source can make up for.
    /// </summary>
    private const int MaxIdle = 256;

    /// <summary>Bounds the work of one replace command.</summary>
    private const int MaxReplaced = 1_000;

    private readonly Dictionary<UInt128, BatchRuns> _byBatch = [];
    private readonly Dictionary<UInt128, ClientRuns> _byClient = [];
    private readonly SourceIndex _current = new();

    public Table<Run> Records { get; } = new();

    public int Count => Records.Count;

    /// <summary>The number of the latest run.</summary>
    public ulong LastNumber { get; set; }

    public ref readonly Run this[RunSlot slot] => ref Records[slot.Index];

    public bool TryFind(UInt128 key, out RunSlot slot)
    {
        slot = new RunSlot(Records.Find(key));
        return slot.Exists;
    }

    /// <summary>Finds a run only if it is this client's in this batch.</summary>
    public bool TryFind(UInt128 key, UInt128 batch, string client, out RunSlot slot)
    {
        bool isFound = TryFind(key, out RunSlot found) && this[found].Batch == batch && this[found].Client == client;
        slot = isFound ? found : RunSlot.None;
        return isFound;
    }

    public bool IsSuperseded(RunSlot slot) => slot.Exists && this[slot].IsSuperseded;

    /// <summary>Returns a client's runs in a batch, or null if there are none.</summary>
    public ClientRuns? OfClient(UInt128 batch, string client) => _byClient.GetValueOrDefault(ClientRuns.KeyOf(batch, client));

    /// <summary>Returns the totals of a client's runs in a batch, or everybody's. Null if there are none.</summary>
    public RunTotals? TotalsOf(UInt128 batch, string? client) =>
        client is null ? _byBatch.GetValueOrDefault(batch) : OfClient(batch, client);

    /// <summary>Lists the runs of a source that are not superseded, of any client.</summary>
    public List<Run> OfSource(UInt128 batch, ulong source) => Read(_current.OfSource(batch, source));

    /// <summary>Lists the earlier runs with the same client and source that are not superseded, newest first.</summary>
    public List<Run> EarlierThan(in Run run) => Read(_current.OfSource(run.ClientRuns, run.SourceKey, last: run.Number - 1));

    /// <summary>Lists the later runs with the same client and source that are not superseded.</summary>
    public List<Run> LaterThan(in Run run) => Read(_current.OfSource(run.ClientRuns, run.SourceKey, first: run.Number + 1));

    /// <summary>Whether a later run of the source has finished with the same settings.</summary>
    public bool HasNewerEquivalent(Run run) =>
        LaterThan(run).Exists(newer => newer.IsFinished && newer.SettingsHash == run.SettingsHash);

    /// <summary>Whether a job must stay with its holder, because that is a newer run of the sender's source.</summary>
    public bool IsOvertaken(RunSlot sender, RunSlot holder) => sender.Exists && holder.Exists
        && this[holder].SourceKey == this[sender].SourceKey && this[holder].Number > this[sender].Number;

    /// <summary>Adds the run of a new sender.</summary>
    /// <param name="sender">The sender.</param>
    /// <param name="protocol">See <see cref="Run.Protocol"/>.</param>
    public void Begin(Sender sender, uint protocol)
    {
        LastNumber++;
        var state = new RunState
        {
            Key = sender.Run,
            Number = LastNumber,
            BatchKey = sender.BatchKey,
            Client = sender.Client,
            SourceKey = sender.SourceKey,
            Machine = sender.Machine,
            Files = (long)sender.Files,
            HasSender = true,
            Protocol = protocol,
        };
        if (protocol != 0)
        {
            state.HasOwnKeys = sender.HasOwnKeys;
            state.Replaces = sender.Replaces;
        }

        Add(state);
    }

    /// <summary>Adds a run that is superseded from the start, for jobs that had none.</summary>
    public RunSlot AddSuperseded(ClientRuns clientRuns)
    {
        LastNumber++;
        return Add(new RunState
        {
            Key = (clientRuns.Key + LastNumber).ToBytes(),
            Number = LastNumber,
            BatchKey = clientRuns.Batch.ToBytes(),
            Client = clientRuns.Client,
            IsFinished = true,
            IsSuperseded = true,
        });
    }

    /// <summary>Adds a run without its jobs.</summary>
    public RunSlot Add(RunState state)
    {
        UInt128 batch = state.BatchKey.ToUInt128();
        BatchRuns ofBatch = CollectionsMarshal.GetValueRefOrAddDefault(_byBatch, batch, out _) ??= new();
        ClientRuns clientRuns =
            CollectionsMarshal.GetValueRefOrAddDefault(_byClient, ClientRuns.KeyOf(batch, state.Client), out _)
            ??= new(batch, state.Client, ofBatch);
        clientRuns.Count++;
        ofBatch.Count++;
        var slot = new RunSlot(Records.Add(Run.From(state, clientRuns)));
        AddToIndex(slot);
        return slot;
    }

    /// <summary>Finds the idle runs once all jobs have been restored, and the repeated ones of a snapshot up to 0.27.</summary>
    public void IndexRestored()
    {
        for (int index = 0; index < Records.SlotCount; index++)
        {
            ref readonly Run run = ref Records[index];
            if (run.IsIdle)
            {
                run.ClientRuns.Idle.Add(run.Number, new RunSlot(index));
            }
        }

        foreach (ClientRuns clientRuns in _byClient.Values.Where(clientRuns => clientRuns.Count > 1))
        {
            HashSet<ulong> sentLater = [];
            foreach (RunSlot slot in clientRuns.Standing.Values.Where(slot => !this[slot].IsSuperseded))
            {
                if (sentLater.Contains(this[slot].SourceKey))
                {
                    MarkRepeated(slot);
                }
                else if (this[slot].HasSentSource)
                {
                    sentLater.Add(this[slot].SourceKey);
                }
            }
        }
    }

    /// <summary>Counts a job that joins a run. A retry may count it twice, which does no harm.</summary>
    /// <param name="slot">The run.</param>
    /// <param name="job">The job, for its settings.</param>
    /// <param name="key">Its idempotency key.</param>
    public void OnSent(RunSlot slot, in JobRecord job, UInt128 key)
    {
        Run run = this[slot];
        if (run.SettingsHash == 0)
        {
            run = run with { SettingsHash = Run.HashSettings(job), FirstKey = run.Protocol == 0 ? UInt128.Zero : key };
        }

        Records.Replace(slot.Index, run with { Sent = run.Sent + 1 });
    }

    /// <summary>Counts a job with its own key, which a run has announced but which does not join it.</summary>
    public void OnSentBeside(RunSlot slot) => Records.Replace(slot.Index, this[slot] with { Sent = this[slot].Sent + 1 });

    /// <summary>Corrects the number of jobs that a run has put into the list. See <see cref="Lists.OnFinished"/>.</summary>
    public void AddSurplus(RunSlot slot, int delta) =>
        Records.Replace(slot.Index, this[slot] with { Surplus = this[slot].Surplus + delta });

    /// <summary>Records that a run has sent a file of an earlier run of its source.</summary>
    public void OnTakenOver(RunSlot holder, RunSlot sender)
    {
        if (!holder.Exists || !sender.Exists)
        {
            return;
        }

        ref readonly Run older = ref this[holder];
        ref readonly Run run = ref this[sender];
        bool isSameList = older.ClientRuns == run.ClientRuns && older.SourceKey == run.SourceKey;
        if (run.Protocol != 0 && isSameList && run.Number > Math.Max(older.Number, older.Successor))
        {
            Update(holder, older with { Successor = run.Number });
        }
    }

    /// <summary>Marks a run of one file as <see cref="Run.IsFolder"/>.</summary>
    public void MarkFolder(RunSlot slot) => Update(slot, this[slot] with { IsFolder = true });

    /// <summary>Counts a single file as sending these wildcards again, since it may be all that one matches now.</summary>
    public void RepeatWildcards(RunSlot slot, IEnumerable<ulong> wildcards)
    {
        if (this[slot] is { HasSentSource: true, IsSingleFile: true } run)
        {
            foreach (ulong source in wildcards)
            {
                _current.OfSource(run.ClientRuns, source, last: run.Number - 1).ForEach(MarkRepeated);
            }
        }
    }

    /// <summary>Marks a run as <see cref="Run.IsPinned"/>.</summary>
    public void Pin(RunSlot slot) => Records.Replace(slot.Index, this[slot] with { IsPinned = true });

    /// <summary>Adds a job to its run's counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(RunSlot slot, in JobRecord job, int delta)
    {
        ref readonly Run run = ref this[slot];
        if (run.IsIdle)
        {
            run.ClientRuns.Idle.Remove(run.Number);
        }

        run.Jobs.UpdateCounts(job, delta);
        if (run.IsSuperseded)
        {
            run.ClientRuns.Superseded.UpdateCounts(job, delta);
            run.ClientRuns.OfBatch.Superseded.UpdateCounts(job, delta);
        }
    }

    /// <summary>Moves a job between two runs, either of which may be none.</summary>
    public void Move(in JobRecord job, RunSlot from, RunSlot to)
    {
        if (to.Exists)
        {
            UpdateCounts(to, job, 1);
        }

        if (from.Exists)
        {
            UpdateCounts(from, job, -1);
            RemoveIfUnused(this[from].Key);
        }
    }

    /// <summary>Follows the eviction of a job that <see cref="UpdateCounts"/> has subtracted.</summary>
    /// <param name="slot">Its run.</param>
    /// <param name="counted">What the run goes on counting as evicted.</param>
    public void OnEvicted(RunSlot slot, Evictions counted)
    {
        Run run = this[slot];
        run.ClientRuns.AddEvicted(run.IsSuperseded ? default : counted.ForList(run.IsDispensable));
        Records.Replace(slot.Index, run with { Evicted = run.Evicted + counted });
        RemoveIfUnused(run.Key);
    }

    /// <summary>Stops counting the evicted jobs of a source as missing, because a sender without a run sends it again.</summary>
    public void ForgetEvicted(UInt128 batch, string client, ulong source)
    {
        if (OfClient(batch, client) is not { } clientRuns)
        {
            return;
        }

        List<Run> runs = Read(_current.OfSource(clientRuns, source)).FindAll(run => run.Evicted.Count > 0);
        UpdateAll(runs.ConvertAll(run => run with { Evicted = default }));
    }

    /// <summary>Ends a run that has sent as many files as it announced, and supersedes earlier ones of its source.</summary>
    /// <param name="slot">The run.</param>
    /// <param name="findRunsToSupersede">A rule of <see cref="Superseding"/>.</param>
    public RunReport Finish(RunSlot slot, Func<Run, List<Run>, List<Run>> findRunsToSupersede)
    {
        Run run = this[slot];
        if (!run.IsFinished && run.HasSentAll)
        {
            // A run with other settings may have superseded this one while it was still sending.
            bool staysSuperseded = run.IsSuperseded && (run.IsReplaced || !run.HasAllJobs || HasNewerEquivalent(run));
            List<Run> outdated = staysSuperseded ? [] : findRunsToSupersede(run, EarlierThan(run));
            run = run with
            {
                IsFinished = true,
                IsSuperseded = staysSuperseded,
                IsRepeated = run.IsRepeated || LaterThan(run).Exists(newer => newer.HasSentSource),
                Files = Math.Max(run.Files, run.Jobs.Retained),
                SupersededJobs = run.SupersededJobs + outdated.Sum(older => (long)older.Jobs.Retained),
            };
            Update(slot, run);
            UpdateAll(outdated.ConvertAll(older => older with { IsSuperseded = true }));
            if (run.HasSentSource)
            {
                _current.OfSource(run.ClientRuns, run.SourceKey, last: run.Number - 1).ForEach(MarkRepeated);
            }
        }

        var report = new RunReport
        {
            Run = run.ToState(),
            Cancelled = run.Jobs[JobState.Cancelled],
            SupersededPending = run.ClientRuns.Superseded[JobState.Pending],
        };
        RemoveIfUnused(run.Key);
        return report;
    }

    /// <summary>Supersedes for good a bounded number of the client's runs that began before this one, of any source.</summary>
    /// <param name="slot">The run.</param>
    /// <param name="leftovers">The number of jobs without a run that it has just superseded.</param>
    /// <returns>The runs that it has superseded.</returns>
    public List<Run> ReplaceEarlier(RunSlot slot, long leftovers)
    {
        Run run = this[slot];
        List<Run> earlier = Read(
            [.. run.ClientRuns.Standing.Where(other => other.Key < run.Number).Take(MaxReplaced).Select(other => other.Value)]);
        long jobs = leftovers + earlier.Where(older => !older.IsSuperseded).Sum(older => (long)older.Jobs.Retained);
        Update(slot, run with { SupersededJobs = run.SupersededJobs + jobs });
        UpdateAll(earlier.ConvertAll(older => older with { IsSuperseded = true, IsReplaced = true }));
        return earlier;
    }

    /// <summary>Follows the removal or replacement of a sender.</summary>
    public void OnSenderRemoved(Sender sender)
    {
        if (TryFind(sender.Run.ToUInt128(), out RunSlot slot))
        {
            Records.Replace(slot.Index, this[slot] with { HasSender = false });
            RemoveIfUnused(this[slot].Key);
        }
    }

    /// <summary>Forgets a client's runs in a batch once it has neither jobs nor senders there.</summary>
    public void RemoveIfUnused(UInt128 batch, string client)
    {
        if (OfClient(batch, client) is { } clientRuns
            && clientRuns.Idle.Count == clientRuns.Count
            && !batches.HasJobsOf(client, batch))
        {
            clientRuns.Idle.Values.ToList().ForEach(Remove);
        }
    }

    /// <summary>Forgets a run that has become idle, unless it may still send or has expired jobs to account for.</summary>
    private void RemoveIfUnused(UInt128 key)
    {
        if (!TryFind(key, out RunSlot slot) || !this[slot].IsIdle)
        {
            return;
        }

        Run run = this[slot];
        run.ClientRuns.Idle[run.Number] = slot;
        if (run.HasEnded && (run.IsSuperseded || run.Evicted.Count == 0))
        {
            Remove(slot);
        }
        else if (run.ClientRuns.Idle.Count > MaxIdle)
        {
            Remove(run.ClientRuns.Idle.GetValueAtIndex(0));
        }

        RemoveIfUnused(run.Batch, run.Client);
    }

    private void MarkRepeated(RunSlot slot)
    {
        if (!this[slot].IsRepeated)
        {
            AddToTotals(this[slot], -1);
            Records.Replace(slot.Index, this[slot] with { IsRepeated = true });
            AddToTotals(this[slot], 1);
        }
    }

    private List<Run> Read(List<RunSlot> slots) => slots.ConvertAll(slot => this[slot]);

    /// <summary>Stores all runs before it removes any, because one removal may take the client's other idle runs along.</summary>
    private void UpdateAll(List<Run> runs)
    {
        runs.ForEach(run => Update(new RunSlot(Records.Find(run.Key)), run));
        runs.ForEach(run => RemoveIfUnused(run.Key));
    }

    private void Update(RunSlot slot, in Run run)
    {
        RemoveFromIndex(slot);
        Records.Replace(slot.Index, run);
        AddToIndex(slot);
    }

    private void AddToIndex(RunSlot slot)
    {
        ref readonly Run run = ref this[slot];
        AddToTotals(run, 1);
        if (!run.IsSuperseded)
        {
            _current.Add(slot, run);
        }

        if (!run.IsSupersededForGood)
        {
            run.ClientRuns.Standing.Add(run.Number, slot);
        }
    }

    private void RemoveFromIndex(RunSlot slot)
    {
        ref readonly Run run = ref this[slot];
        AddToTotals(run, -1);
        _current.Remove(run);
        run.ClientRuns.Standing.Remove(run.Number);
    }

    private static void AddToTotals(in Run run, int delta)
    {
        if (run.IsSuperseded)
        {
            run.ClientRuns.AddSuperseded(run.Jobs, delta);
        }
        else
        {
            run.ClientRuns.AddEvicted(run.Evicted.ForList(run.IsDispensable) * delta);
        }
    }

    /// <summary>Forgets an idle run. The batch goes on counting its evicted jobs, as it does those without a run.</summary>
    private void Remove(RunSlot slot)
    {
        Run run = this[slot];
        RemoveFromIndex(slot);
        Records.Remove(slot.Index);
        run.ClientRuns.Idle.Remove(run.Number);
        if (!run.IsSuperseded && run.Evicted.Count > 0)
        {
            batches.AddEvicted(run.Batch, run.Client, run.Evicted.ForList(run.IsDispensable));
        }

        run.ClientRuns.Count--;
        if (run.ClientRuns.Count == 0)
        {
            _byClient.Remove(run.ClientRuns.Key);
        }

        run.ClientRuns.OfBatch.Count--;
        if (run.ClientRuns.OfBatch.Count == 0)
        {
            _byBatch.Remove(run.Batch);
        }
    }
}
