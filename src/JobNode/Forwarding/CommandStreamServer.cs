using System.Threading.Channels;
using Grpc.Core;
using JobNode.Forwarding.Legacy;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Forwarding;

/// <summary>Answers the <see cref="CommandStreamClient"/> of another node, in the order of its commands.</summary>
internal static class CommandStreamServer
{
    private const int MaxMessagesInFlight = 16;

    private static readonly Task<IReadOnlyList<Outcome>> NoOutcomes = Task.FromResult<IReadOnlyList<Outcome>>([]);

    /// <param name="proposeAsync">See <see cref="Proposer.ProposeAsync"/>.</param>
    /// <param name="proposals">What the other node sends.</param>
    /// <param name="replies">What it gets.</param>
    /// <param name="time">The steady clock of this node.</param>
    /// <param name="ended">Ends the stream, and is cancelled with it.</param>
    public static async Task ServeAsync(
        Func<IReadOnlyList<Command>, CancellationToken, Task<IReadOnlyList<Outcome>>> proposeAsync,
        IAsyncStreamReader<Proposals> proposals,
        IAsyncStreamWriter<Outcomes> replies,
        TimeProvider time,
        CancellationTokenSource ended)
    {
        // No thread is woken just to wait for the outcomes.
        var inFlight = Channel.CreateBounded<Task<IReadOnlyList<Outcome>>>(
            new BoundedChannelOptions(MaxMessagesInFlight) { AllowSynchronousContinuations = true });
        var delays = new DelayEstimator(time);
        Task replying = ReplyAsync();
        try
        {
            await foreach (Proposals message in proposals.ReadAllAsync(ended.Token))
            {
                if (message.HasSentSeconds)
                {
                    TimeSpan delay = delays.Measure(message.SentSeconds);
                    foreach (Command command in message.Commands)
                    {
                        PullAge.AddDelay(command, delay);
                    }
                }

                await inFlight.Writer.WriteAsync(
                    message.Commands.Count == 0 ? NoOutcomes : proposeAsync(message.Commands, ended.Token), ended.Token);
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
                // If a command has failed, no later one would get an answer.
                await ended.CancelAsync();
            }
        }
    }
}
