using DotNext.Net.Cluster.Consensus.Raft.Membership;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Raft.DotNext;

/// <summary>Mirrors DotNext's cluster configuration into <see cref="VoterSet"/>, and makes it durable.</summary>
/// <remarks>
/// Works around: DotNext ignores failed syncs, and overwrites its file in place if the temp directory is on another file system.
/// So it only gets a working copy, which a crash may destroy.
/// </remarks>
internal sealed class VoterStorage(
    IClusterConfigurationStorage<UriEndPoint> storage, DataDirectory directory, VoterSet voters, AddressBook addresses)
{
    /// <summary>Restores the working copy from the durable one. Call this before DotNext opens it.</summary>
    /// <returns>Its path.</returns>
    public static string CreateWorkingCopy(DataDirectory directory)
    {
        string path = WorkingCopyOf(directory);
        if (directory.ReadVoters() is not { } saved)
        {
            File.Delete(path);
        }
        else if (!File.Exists(path) || !File.ReadAllBytes(path).SequenceEqual(saved))
        {
            // Skipped if possible, so that a node can start on a full disk.
            File.WriteAllBytes(path, saved);
        }

        return path;
    }

    /// <summary>Loads the configuration, and follows its changes from then on.</summary>
    public async Task OpenAsync(CancellationToken token)
    {
        // On a cold start, DotNext has already written the configuration of a sole voter.
        if (File.Exists(WorkingCopyOf(directory)) && directory.ReadVoters() is null)
        {
            await PersistAsync();
        }

        storage.ConfigurationChanged += async (configuration, _) =>
        {
            await PersistAsync();
            Publish(configuration);
        };
        Publish(await storage.LoadConfigurationAsync(token));
    }

    /// <summary>Applies a committed configuration entry.</summary>
    public async Task ApplyAsync(JournalEntry entry) => await storage.SaveConfigurationAsync(entry, entry.Index);

    /// <summary>Sets the voters of a node that has no configuration in its log yet.</summary>
    public async Task SeedAsync(IEnumerable<Uri> names, CancellationToken token)
    {
        IClusterConfiguration<UriEndPoint> empty = await storage.LoadConfigurationAsync(token);
        await storage.SaveConfigurationAsync(
            names.Aggregate(empty, (list, name) => list.Add(new UriEndPoint(name))), configurationVersion: 0, token);
    }

    private static string WorkingCopyOf(DataDirectory directory) => Path.Combine(directory.Root, "voters.working");

    private Task PersistAsync() =>
        DedicatedThread.RunAsync(() => directory.WriteVoters(File.ReadAllBytes(WorkingCopyOf(directory))));

    private void Publish(IClusterConfiguration<UriEndPoint> configuration)
    {
        voters.Replace(configuration.Members.Select(member => member.Uri));
        addresses.LearnVoters(voters.Names);
    }
}
