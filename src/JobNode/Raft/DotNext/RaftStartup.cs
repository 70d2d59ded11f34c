using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using JobNode.Raft.Applying;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Reads this node's data, and starts DotNext only if that succeeds. DotNext's own startup would make a node the sole voter of a
/// new cluster before its log is read, and so without knowing whether it already belongs to one.
/// </summary>
internal sealed class RaftStartup(
    IRaftHttpCluster cluster,
    IPersistentState state,
    RaftLog log,
    ReplicatedJobs jobs,
    VoterSet voters,
    VoterStorage voterStorage,
    DataDirectory directory,
    AddressBook addresses,
    OwnAddresses self,
    NodeOptions options) : IHostedService
{
    private bool _isStarted;

    /// <summary>Why the data cannot be read, or null. Raft then stays stopped, and the log closed.</summary>
    public string? Corruption { get; private set; }

    /// <summary>
    /// Loads the saved raft configuration. Call this before any service starts: until it is loaded, a voter looks like an empty
    /// node, and would report that it has lost its log.
    /// </summary>
    public Task ReadVotersAsync() => RecordCorruptionAsync(() =>
    {
        voterStorage.Open();
        log.ProbedCommitIndex = voters.Count > 1 ? null : 0;
        return Task.CompletedTask;
    });

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        if (Corruption is null)
        {
            await RecordCorruptionAsync(() => LoadAsync(cancellationToken));
        }

        if (Corruption is null)
        {
            await ((LogAdapter)state).CommitIfSoleVoterAsync();
            _isStarted = true;
            await ((IHostedService)cluster).StartAsync(cancellationToken);
        }
    }

    public Task StopAsync(CancellationToken cancellationToken) =>
        _isStarted ? ((IHostedService)cluster).StopAsync(cancellationToken) : Task.CompletedTask;

    private async Task LoadAsync(CancellationToken token)
    {
        await ((LogAdapter)state).LoadAsync(token);
        if (!voters.IsEmpty)
        {
            return;
        }

        // Log entries without a configuration mean that its file was lost, because a node saves the configuration before it
        // accepts any entry. Treat that as corruption, or this node could start as the sole voter.
        long startIndex = jobs.IsRestored ? jobs.AppliedIndex : 0;
        if (log.LastIndex > startIndex)
        {
            throw new IntegrityException($"{directory.SavedVoters} is missing");
        }

        bool expectsOthers = self.HasPeers || options.BootstrapExpect > 1;

        // After 'jobnode init', peers can join only once this node leads, so it must not wait for them.
        bool startsAlone = !expectsOthers || NodeCredentials.Of(options) is { IsFounding: true };
        bool hasBelonged = addresses.HasVoters || log.ClusterId.Length > 0;
        if (jobs.IsRestored || (startsAlone && !hasBelonged))
        {
            await voterStorage.SaveAsync(new VoterConfiguration(version: 0, [directory.VoterName!]));
        }
    }

    private async Task RecordCorruptionAsync(Func<Task> readAsync)
    {
        try
        {
            await readAsync();
        }
        catch (Exception error) when (error is InvalidDataException or IntegrityException)
        {
            LogMetrics.Corruptions++;
            Corruption = error.Message.TrimEnd('.');
        }
    }
}
