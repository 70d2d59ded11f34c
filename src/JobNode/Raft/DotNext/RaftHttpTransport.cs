using System.Collections.Concurrent;
using JobNode.Client.Runtime;
using JobNode.Protocol;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft.DotNext;

/// <summary>Sends DotNext's messages to each voter's current address, with a timeout per message type.</summary>
/// <remarks>
/// Works around: DotNext identifies a voter by a fixed URI, and does not check for a quorum while it sends a snapshot. It also
/// has one timeout for all messages, although a snapshot may take hours and an election waits for every voter, even the dead
/// leader. And a node that is told to resign just after it has lost leadership forwards that request to the next leader.
/// It also keeps a voter from campaigning while it lacks committed entries (<see cref="RaftLog.HasProbedEntries"/>).
/// </remarks>
internal sealed class RaftHttpTransport(
    ClusterNetwork network,
    RaftLog log,
    VoterSet voters,
    VoterStorage storage,
    MessageProgressTimeout progressTimeout,
    AdaptiveElectionTimeout electionTimeout,
    [FailureClock] TimeProvider time) : IHttpMessageHandlerFactory
{
    /// <summary>A reply counts as recent for this many election timeouts. A heartbeat may take up to two.</summary>
    private const int QuorumTimeoutElections = 4;

    /// <summary>When each voter last replied, by name.</summary>
    private readonly ConcurrentDictionary<string, long> _repliedAt = new();

    /// <summary>Whether a quorum, counting this node, has replied recently.</summary>
    public bool HasQuorumContact
    {
        get
        {
            var timeout = TimeSpan.FromMilliseconds(QuorumTimeoutElections * electionTimeout.MaxMs);
            IReadOnlyList<string> names = voters.Names;
            int replied = 1;
            for (int i = 0; i < names.Count; i++)
            {
                if (_repliedAt.TryGetValue(names[i], out long at) && time.GetElapsedTime(at) <= timeout)
                {
                    replied++;
                }
            }

            return replied > names.Count / 2;
        }
    }

    public HttpMessageHandler CreateHandler(string name) =>
        new VoterHandler(network, log, voters, storage, progressTimeout, electionTimeout, _repliedAt, time);

    /// <summary>DotNext creates one for each voter.</summary>
    private sealed class VoterHandler(
        ClusterNetwork network,
        RaftLog log,
        VoterSet voters,
        VoterStorage storage,
        MessageProgressTimeout progressTimeout,
        AdaptiveElectionTimeout electionTimeout,
        ConcurrentDictionary<string, long> repliedAt,
        TimeProvider time) : DelegatingHandler(network.CreateHandler())
    {
        /// <summary>The initial timeout of a vote request, as a fraction of the election timeout.</summary>
        private const double MinVoteFraction = 0.2;

        private readonly long _createdAt = time.GetTimestamp();
        private long? _lastVoteMs;
        private long _firstVoteMs;

        /// <summary>The idle client for large messages, or null.</summary>
        private HttpMessageInvoker? _bulkClient;

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            string type = request.Headers.TryGetValues(RaftHeaders.Type, out IEnumerable<string>? types) ? types.First() : "";
            if (type == RaftHeaders.Resign)
            {
                return new HttpResponseMessage { Content = new StringContent(bool.FalseString) };
            }

            if (type == RaftHeaders.PreVote && !log.HasProbedEntries)
            {
                throw new HttpRequestException("another voter may have committed entries that this one lacks");
            }

            string voter = request.RequestUri!.Authority;
            network.AddressToVoter(request, voter, request.RequestUri.PathAndQuery);
            request.Headers.TryAddWithoutValidation(
                ClusterHeaders.Voters, Convert.ToBase64String(voters.Configuration.Bytes.Span));
            long bytes = request.Content?.Headers.ContentLength ?? 0;
            HttpResponseMessage response;
            if (type == RaftHeaders.InstallSnapshot || bytes > TransferProgress.SmallMessageBytes)
            {
                response = await SendLargeAsync(request, voter, cancellationToken);
            }
            else
            {
                bool isVote = type is RaftHeaders.RequestVote or RaftHeaders.PreVote;
                long timeoutMs = 2 * electionTimeout.MaxMs;
                if (isVote)
                {
                    timeoutMs = NextVoteTimeoutMs();
                }

                using var timeout = new TimeoutTokenSource(TimeSpan.FromMilliseconds(timeoutMs), time, cancellationToken);
                response = await base.SendAsync(request, timeout.Token);
            }

            // If the reply shows that this node has missed a membership change, adopt the new configuration and discard the
            // reply. Counted against the stale set of voters, it could complete a false quorum.
            if (response.Headers.TryGetValues(ClusterHeaders.Voters, out IEnumerable<string>? configuration)
                && await storage.RepairAsync(Convert.FromBase64String(configuration.First())))
            {
                response.Dispose();
                throw new HttpRequestException("this node's list of voters was stale");
            }

            if (response.IsSuccessStatusCode)
            {
                repliedAt[voter] = time.GetTimestamp();
            }

            return response;
        }

        protected override void Dispose(bool disposing)
        {
            Interlocked.Exchange(ref _bulkClient, null)?.Dispose();
            base.Dispose(disposing);
        }

        private static async Task<HttpResponseMessage> SendAndBufferAsync(
            HttpMessageInvoker client, HttpRequestMessage request, CancellationToken token)
        {
            // Nothing watches the connection afterwards, so the body must be read here.
            HttpResponseMessage response = await client.SendAsync(request, token);
            await response.Content.LoadIntoBufferAsync(token);
            return response;
        }

        /// <summary>Uses a separate connection, so that votes do not queue behind the message. After a failure, that connection
        /// is dropped with whatever it has buffered.</summary>
        private async Task<HttpResponseMessage> SendLargeAsync(HttpRequestMessage request, string voter, CancellationToken token)
        {
            using var abort = CancellationTokenSource.CreateLinkedTokenSource(token);
            HttpMessageInvoker? client = Interlocked.Exchange(ref _bulkClient, null) ?? network.CreateBulkClient();
            try
            {
                Task<HttpResponseMessage> sending = SendAndBufferAsync(client, request, abort.Token);
                if (!await progressTimeout.WatchAsync(voter, sending, token))
                {
                    await abort.CancelAsync();
                }

                HttpResponseMessage response = await sending;
                client = Interlocked.Exchange(ref _bulkClient, client);
                return response;
            }
            finally
            {
                client?.Dispose();
            }
        }

        /// <summary>
        /// Returns the timeout of the next vote request. It grows while elections keep failing, since a voter may be slow rather
        /// than dead. It wraps around at the election timeout: while one voter accepts connections but never replies, only an
        /// election with a short timeout succeeds.
        /// </summary>
        private long NextVoteTimeoutMs()
        {
            long now = (long)time.GetElapsedTime(_createdAt).TotalMilliseconds;
            int electionMs = electionTimeout.MaxMs;
            if (_lastVoteMs is null || now - _lastVoteMs > 3 * electionMs)
            {
                _firstVoteMs = now;
            }

            _lastVoteMs = now;
            return Math.Max((now - _firstVoteMs) / 2 % electionMs, (long)(MinVoteFraction * electionMs));
        }
    }
}
