using DotNext.IO;
using DotNext.Net;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Raft.DotNext;

/// <summary>The only writer of this node's configuration (<see cref="DataDirectory.Voters"/>), and DotNext's storage for it.
/// </summary>
/// <remarks>
/// <para>Works around: DotNext's own storage ignores failed syncs, and a save that is interrupted cannot be repeated: it counts
/// as done, although its handlers have not run.</para>
/// <para>Invariant: the configuration is committed, and at least as new as the last configuration entry that the state includes.
/// It is saved before that entry counts as applied, and before the snapshot that it arrives with. If the save fails, so does the
/// log, which then takes neither.</para>
/// </remarks>
internal sealed partial class VoterStorage(
    DataDirectory directory, VoterSet voters, RaftLog log, AddressBook addresses, ILogger<VoterStorage> logger)
    : IClusterConfigurationStorage<UriEndPoint>
{
    /// <summary>This lock is held during a save, so that DotNext learns of configurations in their order.</summary>
    private readonly SemaphoreSlim _saving = new(1);
    private bool _isDisposed;

    /// <summary>DotNext's handler only queues the configuration. It updates its members a little later.</summary>
    public event Func<IClusterConfiguration<UriEndPoint>, CancellationToken, ValueTask>? ConfigurationChanged;

    /// <inheritdoc cref="DataDirectory.ReadVoters"/>
    public void Open()
    {
        directory.ReadVoters();
        addresses.LearnVoters(voters.Names);
    }

    /// <summary>Makes a committed configuration durable, and then current. Cannot be canceled.</summary>
    /// <returns>False if this node already has that version or a newer one.</returns>
    /// <exception cref="LogFailedException">The write failed, or the node has stopped.</exception>
    public async Task<bool> SaveAsync(VoterConfiguration configuration)
    {
        await _saving.WaitAsync();
        try
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            if (configuration.Version <= voters.Configuration.Version)
            {
                return false;
            }

            await DedicatedThread.RunAsync(() => directory.WriteVoters(configuration));
            addresses.LearnVoters(configuration.Names);
            if (ConfigurationChanged is { } onChanged)
            {
                await onChanged(new Adapter(configuration), CancellationToken.None);
            }

            return true;
        }
        catch (Exception error)
        {
            throw log.Fail(error);
        }
        finally
        {
            _saving.Release();
        }
    }

    /// <summary>
    /// Takes another voter's configuration if this node has missed it. Versions up to 0.16 could install a snapshot without its
    /// configuration, and such a node counts quorums among too few voters. A configuration that does not name this node is
    /// ignored, because old clusters have no ID that would tell it from that of another cluster.
    /// </summary>
    /// <param name="encoded">The other voter's <see cref="VoterConfiguration.Bytes"/>.</param>
    /// <returns>Whether this node was stale.</returns>
    public async ValueTask<bool> RepairAsync(ReadOnlyMemory<byte> encoded)
    {
        VoterConfiguration own = voters.Configuration;

        // A sole voter is never repaired: it commits every membership change itself, so it cannot miss one. If others know of a
        // change, it is running on an old copy of its data, and its log has forked from theirs.
        if (encoded.IsEmpty || encoded.Span.SequenceEqual(own.Bytes.Span) || voters.IsSoleVoter)
        {
            return false;
        }

        VoterConfiguration other = VoterConfiguration.Parse(encoded);
        if (!own.HasMissed(other, log.AppliedIndex) || !other.Names.Contains(voters.Self))
        {
            return false;
        }

        if (await SaveAsync(other))
        {
            LogRepaired(logger, other.Version, string.Join(", ", other.Names.Select(addresses.AddressOf)));
        }

        return true;
    }

    /// <summary>
    /// Takes a candidate's configuration if it is newer. DotNext votes only for the nodes in its own, so a voter that was down
    /// during a promotion could otherwise never help the new voters to a majority.
    /// </summary>
    /// <param name="encoded">The candidate's configuration, encoded as for <see cref="RepairAsync"/>.</param>
    /// <param name="isLeader">A leader must keep its configuration. It may have been deposed without knowing, and would count
    /// acknowledgements from before that as a majority of the new voters.</param>
    public async Task LearnFromCandidateAsync(ReadOnlyMemory<byte> encoded, bool isLeader)
    {
        if (encoded.IsEmpty || isLeader)
        {
            return;
        }

        VoterConfiguration other = VoterConfiguration.Parse(encoded);
        if (other.Version > voters.Configuration.Version && other.Names.Contains(voters.Self))
        {
            await SaveAsync(other);
        }
    }

    /// <summary>Waits for a save in progress: once the node has stopped, its directory may become that of a new one.</summary>
    public void Dispose()
    {
        _saving.Wait();
        _isDisposed = true;
        _saving.Release();
    }

    /// <summary>DotNext calls this for a snapshot. The token only cancels receiving the bytes.</summary>
    async ValueTask<bool> IClusterConfigurationStorage.SaveConfigurationAsync<TConfiguration>(
        TConfiguration configuration, long configurationVersion, CancellationToken token) =>
        await SaveAsync(VoterConfiguration.FromEntry(configurationVersion, await configuration.ToByteArrayAsync(token: token)));

    ValueTask<(IDataTransferObject Configuration, long Version)> IClusterConfigurationStorage.LoadConfigurationAsync(
        CancellationToken token)
    {
        VoterConfiguration configuration = voters.Configuration;
        return new((new Adapter(configuration), configuration.Version));
    }

    ValueTask<IClusterConfiguration<UriEndPoint>> IClusterConfigurationStorage<UriEndPoint>.LoadConfigurationAsync(
        CancellationToken token) => new(new Adapter(voters.Configuration));

    [LoggerMessage(1, LogLevel.Warning,
        "This voter had missed the membership change at log index {Index}, and has now applied it. The voters are {Voters}",
        EventName = "LogRepaired")]
    private static partial void LogRepaired(ILogger logger, long index, string voters);

    /// <summary>The voters in the form that DotNext reads, changes and sends. It keeps the version separately.</summary>
    private sealed class Adapter(VoterConfiguration configuration) : IClusterConfiguration<UriEndPoint>
    {
        public IReadOnlySet<UriEndPoint> Members { get; } =
            new HashSet<UriEndPoint>(configuration.Uris.Select(uri => new UriEndPoint(uri)), UriEndPoint.Comparer);

        public bool IsReusable => true;

        public long? Length => configuration.EntryContent.Length;

        public IClusterConfiguration<UriEndPoint> Add(UriEndPoint address) =>
            Members.Contains(address) ? this : With(configuration.Uris.Append(address.Uri));

        public IClusterConfiguration<UriEndPoint> Remove(UriEndPoint address) =>
            Members.Contains(address) ? With(configuration.Uris.Where(uri => uri != address.Uri)) : this;

        public ValueTask WriteToAsync<TWriter>(TWriter writer, CancellationToken token)
            where TWriter : IAsyncBinaryWriter => writer.Invoke(configuration.EntryContent, token);

        private Adapter With(IEnumerable<Uri> uris) => new(new VoterConfiguration(configuration.Version, uris));
    }
}
