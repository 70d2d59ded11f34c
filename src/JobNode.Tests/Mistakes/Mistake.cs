namespace JobNode.Tests.Mistakes;

/// <summary>
/// Makes one mistake on a healthy cluster, in which every node is a voter with all jobs on its disk. This is also the model: each
/// mistake returns what must hold after it.
/// </summary>
internal sealed class Mistake(Site site, Checker checker, OldCopies copies, Random random)
{
    private Node[] _victims = [];

    private Node[] Others => site.Except(_victims);

    private bool IsMinority => !site.IsMajority(_victims);

    private string Names => string.Join(", ", _victims.AsEnumerable());

    public async Task<Expectation> MakeAsync()
    {
        // Half of the mistakes leave a healthy majority, if the cluster has room for one.
        int size = site.Nodes.Length;
        int most = random.Next(2) == 0 ? size : Math.Max(1, size / 2);
        Node[] shuffled = [.. site.Nodes];
        random.Shuffle(shuffled);
        _victims = [.. site.Nodes.Intersect(shuffled[..random.Next(1, most + 1)])];
        bool isOutage = random.Next(3) == 0 && Others.Length > 0;

        // Wiping or putting back all disks is excused, so it need not come up as often.
        return random.Next(11) switch
        {
            0 => await WipeAsync(isOutage),
            1 when Others.Length > 0 => await WipeAsync(isOutage),
            2 => await PutBackAsync(isOutage),
            3 when Others.Length > 0 => await PutBackAsync(isOutage),
            4 => DeleteUnderRunningNodes(),
            5 => MakeNewer(),
            6 => ChangePeers(),
            7 when Others.Length > 0 => CopyFromAnotherNode(),
            _ => await DamageAsync(isOutage),
        };
    }

    private async Task<Expectation> WipeAsync(bool isOutage)
    {
        site.Note($"MISTAKE: wipes {Names}");
        Expectation expected = Restart(node => DiskImage.Wipe(node.Data), isOutage);
        expected = expected with { SymptomOf = SymptomsOfWipe(isOutage) };
        if (Others.Length == 0)
        {
            return expected with { Excused = [.. site.Jobs.Keys] };
        }

        if (site.IsFromInit)
        {
            if (isOutage)
            {
                EndOutage();
            }

            return expected;
        }

        // An empty node finds the cluster through its --peers. If those name nobody else, the cluster's calls find it.
        bool canRejoin = _victims.All(node =>
            ListsSurvivor(node) || node.Peers.All(peer => peer == node.Address || peer == node.Alias));
        if (!isOutage)
        {
            return canRejoin ? HealsIfMinority(expected) : expected;
        }

        // Empty nodes cannot know of those that are down, and may found a cluster. It must stop later, but keep its jobs.
        Node? founder = (await Checker.WatchAsync(_victims)).FirstOrDefault(view => view.State == NodeState.Ready)?.Node;
        string stray = site.NextJobName();
        if (random.Next(2) == 0 && founder is not null)
        {
            canRejoin = false;
            if (await founder.TryEnqueueAsync(stray) is not null)
            {
                site.Note($"{founder} has founded another cluster, which accepts {stray}");
                expected.Kept.Add(stray);
            }
        }

        EndOutage();
        return canRejoin ? HealsIfMinority(expected) : expected;
    }

    private Func<Node, Symptom> SymptomsOfWipe(bool isOutage)
    {
        if (site.IsFromInit)
        {
            return Shows(Symptom.Exit("jobnode join"), Symptom.Of("no_quorum"));
        }

        if (!isOutage && _victims.All(ListsSurvivor))
        {
            return _ => Symptom.Of("quorum_lost");
        }

        // The victims may found another cluster, or wait for a node that does not exist.
        return Shows(Symptom.Of("quorum_lost", "cluster_down", "conflict", "joining"), Symptom.Of("quorum_lost", "no_quorum"));
    }

    private bool ListsSurvivor(Node node) => Others.Any(other => node.Peers.Contains(other.Address));

    private async Task<Expectation> DamageAsync(bool isOutage)
    {
        site.Note($"MISTAKE: damages {Names}");
        Expectation expected = Restart(node => site.Note($"  {node}: {DiskEdits.Damage(node.Data, random)}"), isOutage);

        // A victim with harmless damage is a survivor, and one without its log is like an empty node.
        var damaged = new Symptom(["corrupt", "quorum_lost", "no_quorum", "cluster_down"], ["corrupt"]);
        expected = expected with { SymptomOf = Shows(damaged, Symptom.Of("quorum_lost")) };
        if (isOutage)
        {
            await checker.SettleAsync(expected with { MustServe = [] }, _victims);
            EndOutage();
        }

        // Some damage is harmless, so the cluster may go on, and the undamaged files would then be old copies.
        return HealsIfMinority(expected) with { Undo = null };
    }

    private async Task<Expectation> PutBackAsync(bool isOutage)
    {
        int age = random.Next(copies.Sets.Count);
        Dictionary<Node, DiskImage> old = new(copies.Sets[^(age + 1)]);
        bool hasSameVoters = site.Nodes.All(node => old[node].TextOf("node-id") == copies.Sets[^1][node].TextOf("node-id"));
        bool isFromBeforeGrowth = random.Next(2) == 0 && copies.BeforeGrowth is not null && _victims.Contains(site.Nodes[0]);
        site.Note($"MISTAKE: puts copies from {age + 1} steps ago back on {Names}");
        if (isFromBeforeGrowth)
        {
            site.Note($"  that of {site.Nodes[0]} is from before the cluster grew");
            old[site.Nodes[0]] = copies.BeforeGrowth!;
        }

        Expectation expected = Restart(node => old[node].WriteTo(node.Data), isOutage) with
        {
            Undo = null,
            SymptomOf = Shows(
                Symptom.Of("conflict", "holds_own_jobs", "entries_missing", "no_quorum"),
                Symptom.Of("forked", "conflict", "no_quorum")),
        };
        if (isOutage)
        {
            await Checker.WatchAsync(_victims);
            EndOutage();
        }

        // No node that was running knew of the newer jobs.
        if (Others.Length == 0 || (isOutage && !IsMinority))
        {
            HashSet<string> copied = [.. _victims.SelectMany(node => old[node].FindJobs()).Intersect(site.Jobs.Keys)];
            return expected with { Kept = copied, Excused = [.. site.Jobs.Keys.Except(copied)] };
        }

        // A sole voter with jobs waits for its operator. Voters that have since been replaced are no quorum.
        bool heals = !isFromBeforeGrowth && (IsMinority || hasSameVoters);
        return heals ? expected with { MustServe = site.Nodes } : expected;
    }

    private Expectation CopyFromAnotherNode()
    {
        Node original = Others[random.Next(Others.Length)];
        site.Note($"MISTAKE: copies the directory of {original}, which keeps running, to {Names}");
        return Restart(node => DiskImage.Read(original.Data).WriteTo(node.Data)) with
        {
            // A copy may displace its original.
            SymptomOf = node => new Symptom(["no_quorum"], node == original || _victims.Contains(node) ? ["same data"] : []),
        };
    }

    private Expectation DeleteUnderRunningNodes()
    {
        var expected = new Expectation(_victims, [.. site.Jobs.Keys])
        {
            MustHalt = _victims,
            SymptomOf = Shows(Symptom.Of("files_vanished"), Symptom.Of("quorum_lost")),
            MustServe = IsMinority ? Others : [],
        };
        if (random.Next(2) == 0)
        {
            site.Note($"MISTAKE: empties the directories under {Names}");
            Array.ForEach(_victims, node => DiskImage.Wipe(node.Data));
            return expected;
        }

        site.Note($"MISTAKE: renames the directories under {Names}");
        string suffix = $".{site.Steps.Count}";
        Array.ForEach(_victims, node => Directory.Move(node.Data, node.Data + suffix));
        return expected with { Undo = () => Array.ForEach(_victims, RenameBack) };

        void RenameBack(Node node)
        {
            DiskImage.Delete(node.Data);
            Directory.Move(node.Data + suffix, node.Data);
        }
    }

    private Expectation ChangePeers()
    {
        site.Note($"MISTAKE: changes the --peers of {Names}");
        return Restart(Change) with { MustServe = site.Nodes };

        void Change(Node node)
        {
            string[][] lists = [[], [], [node.Alias], [site.DeadAddress], [site.Addresses[random.Next(site.Nodes.Length)]]];
            node.Peers = lists[random.Next(lists.Length)];
            site.Note($"  {node}: '{string.Join(',', node.Peers)}'");
        }
    }

    private Expectation MakeNewer()
    {
        site.Note($"MISTAKE: starts {Names} on data of a newer version");
        Dictionary<Node, DiskImage> newer = [];
        return Restart(Change) with { Newer = newer, SymptomOf = Shows(Symptom.Exit("newer"), Symptom.Of("no_quorum")) };

        void Change(Node node)
        {
            site.Note($"  {node}: {DiskEdits.MakeNewer(node.Data, random)}");
            newer[node] = DiskImage.Read(node.Data);
        }
    }

    /// <summary>Stops the victims, changes them and starts them. In an outage, the others stop too, and stay down.</summary>
    private Expectation Restart(Action<Node> change, bool isOutage = false)
    {
        if (isOutage)
        {
            site.Note("  the others are down");
        }

        Array.ForEach(isOutage ? site.Nodes : _victims, node => node.Kill());
        Dictionary<Node, DiskImage> before = _victims.ToDictionary(node => node, node => DiskImage.Read(node.Data));
        Array.ForEach(_victims, change);
        var expected = new Expectation(_victims, site.FindJobsOnDisks())
        {
            MustServe = IsMinority ? Others : [],
            Undo = () => Array.ForEach(_victims, node => before[node].WriteTo(node.Data)),
        };
        Array.ForEach(_victims, node => node.Start());
        return expected;
    }

    private Func<Node, Symptom> Shows(Symptom victims, Symptom others) => node => _victims.Contains(node) ? victims : others;

    private void EndOutage()
    {
        site.Note("the others start again");
        Array.ForEach(Others, node => node.Start());
    }

    private Expectation HealsIfMinority(Expectation expected) => IsMinority ? expected with { MustServe = site.Nodes } : expected;
}
