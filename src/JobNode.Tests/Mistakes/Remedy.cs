namespace JobNode.Tests.Mistakes;

/// <summary>What the status and docs/recovery.md tell the operator to do about nodes that refuse to serve.</summary>
internal sealed class Remedy(Site site, Checker checker, OldCopies copies, Random random)
{
    /// <param name="mistake">What has happened.</param>
    /// <param name="views">The nodes, after they have settled.</param>
    /// <param name="backup">A backup from just before the mistake.</param>
    public async Task ApplyAsync(Expectation mistake, NodeView[] views, byte[] backup)
    {
        site.Note($"settled: {string.Join(", ", views.Select(view => view.State))}");
        if (mistake.Excused.Count > 0)
        {
            await RestoreAsync(backup, "the last backup, because no node can know what is missing");
            return;
        }

        Node[] serving = [.. views.Where(view => view.State == NodeState.Ready).Select(view => view.Node)];
        Node[] survivors = site.Except(mistake.Victims);
        if (views.FirstOrDefault(view => view.State == NodeState.Exited && survivors.Contains(view.Node)) is { } displaced)
        {
            // A copy has taken its place in the cluster.
            await RecoverAsync(displaced.Node);
            return;
        }

        bool hasQuorum = site.IsMajority(serving);
        if (hasQuorum)
        {
            await site.EnqueueAsync(serving, serving.Length);
        }

        if (serving.Length == site.Nodes.Length)
        {
            return;
        }

        if (mistake.Undo is { } undo && random.Next(2) == 0)
        {
            site.Note("REMEDY: undoes the mistake");
            Array.ForEach(mistake.Victims, node => node.Kill());
            undo();
            Array.ForEach(mistake.Victims, node => node.Start());
        }
        else if (hasQuorum)
        {
            Node[] refusing = [.. mistake.Victims.Except(serving)];
            site.Note($"REMEDY: starts {string.Join(", ", refusing.AsEnumerable())} with empty directories");
            Array.ForEach(refusing, node => node.Kill());
            await site.AddAsync(refusing, serving[0], site.Addresses);
        }
        else if (mistake.MustHalt.Length > 0 && (survivors.Length == 0 || random.Next(2) == 0))
        {
            byte[] memory = await Checker.RetryAsync(
                "No halted node gives a backup with all jobs.", () => checker.FindBackupAsync(mistake.MustHalt));
            await RestoreAsync(memory, "a backup from a halted node's memory");
        }
        else if (survivors.Length > 0)
        {
            Node? named = views.FirstOrDefault(view => view.OffersRecovery && survivors.Contains(view.Node))?.Node;
            await RecoverAsync(named ?? survivors[random.Next(survivors.Length)]);
        }
        else
        {
            await RestoreAsync(backup, "the last backup");
        }
    }

    private async Task RecoverAsync(Node survivor)
    {
        site.Note($"REMEDY: recovers from {survivor}");
        Array.ForEach(site.Nodes, node => node.Kill());
        await survivor.RunAsync("recover", "--yes");
        await RegrowAsync(survivor);
    }

    private async Task RestoreAsync(byte[] backup, string description)
    {
        Node first = site.Nodes[random.Next(site.Nodes.Length)];
        site.Note($"REMEDY: on {first}, restores {description}");
        Array.ForEach(site.Nodes, node => node.Kill());
        DiskImage.Wipe(first.Data);
        await File.WriteAllBytesAsync(site.PathOf("jobs.backup"), backup);
        await first.RunAsync("restore", site.PathOf("jobs.backup"));
        if (site.IsFromInit)
        {
            await first.InitAsync();
        }

        await RegrowAsync(first);
    }

    private async Task RegrowAsync(Node first)
    {
        copies.Discard();
        first.Start();
        await checker.WaitUntilServingAsync(first);
        await site.AddAsync(site.Except([first]), first, site.Addresses);
    }
}
