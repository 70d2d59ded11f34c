using System.Threading.Channels;
using Grpc.Core;
using JobNode.Protocol;
using JobNode.Raft.Proposing;

namespace JobNode.Forwarding;

/// <summary>The leader's end of a <see cref="CommandStreamClient"/>. Proposals are pipelined, and their outcomes are returned in
/// order.</summary>
internal static class CommandStreamServer
{
    private const int MaxMessagesInFlight = 16;

    private static readonly Task<IReadOnlyList<Outcome>> NoOutcomes = Task.FromResult<IReadOnlyList<Outcome>>([]);

    /// <param name="proposeAsync">See <see cref="Proposer.ProposeAsync"/>.</param>
    /// <param name="proposals">The request stream.</param>
    /// <param name="replies">The response stream.</param>
    /// <param name="ended">Cancel it to close the stream. It is also canceled when the stream closes.</param>
    public static async Task ServeAsync(
        Func<IReadOnlyList<Command>, CancellationToken, Task<IReadOnlyList<Outcome>>> proposeAsync,
        IAsyncStreamReader<Proposals> proposals,
        IAsyncStreamWriter<Outcomes> replies,
        CancellationTokenSource ended)
    {
        // Synchronous continuations avoid waking a thread just to await the outcomes.
        var inFlight = Channel.CreateBounded<Task<IReadOnlyList<Outcome>>>(
            new BoundedChannelOptions(MaxMessagesInFlight) { AllowSynchronousContinuations = true });
        Task replying = ReplyAsync();
        try
        {
            await foreach (Proposals message in proposals.ReadAllAsync(ended.Token))
            {
                Task<IReadOnlyList<Outcome>> outcomes = NoOutcomes;
                if (message.Commands.Count > 0)
                {
                    outcomes = proposeAsync(message.Commands, ended.Token);
                }

                await inFlight.Writer.WriteAsync(outcomes, ended.Token);
            }
        }
        finally
        {
            inFlight.Writer.Complete();
            await replying;
        }

        async Task ReplyAsync()
        {
            try
            {
                await foreach (Task<IReadOnlyList<Outcome>> outcomes in inFlight.Reader.ReadAllAsync(CancellationToken.None))
                {
                    await replies.WriteAsync(new Outcomes { Outcomes_ = { await outcomes } }, ended.Token);
                }
            }
            finally
            {
                // Outcomes are matched by position, so after a failed proposal, no later one can be returned.
                await ended.CancelAsync();
            }
        }
    }
}
