using System.Net;
using JobNode.Client.Runtime;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft.Replication;

/// <summary>Times out a large raft message only when the receiver stops reporting <see cref="TransferProgress"/>. No fixed
/// timeout fits every link, and socket buffers hide the progress from the sender.</summary>
internal sealed class MessageProgressTimeout(
    ClusterNetwork network, AdaptiveElectionTimeout electionTimeout, [FailureClock] TimeProvider time)
{
    /// <summary>
    /// The minimum time without progress before a transfer times out. A slow disk can block the receiver for seconds.
    /// </summary>
    private static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Waits for the reply to a message.</summary>
    /// <returns>False if the transfer has stalled, or the token is canceled.</returns>
    public async Task<bool> WatchAsync(string voter, Task reply, CancellationToken token)
    {
        var timeout = TimeSpan.FromMilliseconds(Math.Max(StallTimeout.TotalMilliseconds, 2 * electionTimeout.MaxMs));
        long progressAt = time.GetTimestamp();
        string? last = null;
        while (true)
        {
            await reply.WaitAsync(PollInterval, time, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!reply.IsCompleted)
            {
                string? steps = await PollAsync(voter, reply, token);
                if (steps is not null && steps != last)
                {
                    progressAt = time.GetTimestamp();
                    last = steps;
                }
            }

            if (reply.IsCompleted || token.IsCancellationRequested || time.GetElapsedTime(progressAt) > timeout)
            {
                return reply.IsCompleted;
            }
        }
    }

    /// <returns>The voter's progress counter, or null if it did not report one.</returns>
    private async Task<string?> PollAsync(string voter, Task reply, CancellationToken token)
    {
        using var timeout = new TimeoutTokenSource(StallTimeout / 2, time, token);
        using var request = new HttpRequestMessage
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Headers = { { RaftHeaders.Type, "Progress" } },
        };
        try
        {
            network.AddressToVoter(request, voter, TransferProgress.Path);
            Task<HttpResponseMessage> polling = network.Http.SendAsync(request, timeout.Token);
            if (await Task.WhenAny(polling, reply) == reply)
            {
                await timeout.CancelAsync();
            }

            using HttpResponseMessage response = await polling;
            return response.Headers.TryGetValues(TransferProgress.Header, out IEnumerable<string>? steps) ? steps.First() : null;
        }
        catch (Exception error) when (error is OperationCanceledException || ClusterNetwork.IsTransportError(error))
        {
            return null;
        }
    }
}
