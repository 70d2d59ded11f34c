using System.Threading.Channels;
using Grpc.Core;
using JobNode.Forwarding.Legacy;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Forwarding;

/// <summary>Answers the <see cref="LeaderStream"/> of another node, in the order of its commands.</summary>
internal static class ProposalStream
{
    private const int MessagesUnderWayMax = 16;

    private static readonly Task<IReadOnlyList<Outcome>> Nothing = Task.FromResult<IReadOnlyList<Outcome>>([]);

    /// <param name="proposeAsync">See <see cref="Proposer.ProposeAsync"/>.</param>
    /// <param name="proposals">What the other node sends.</param>
    /// <param name="answers">What it gets.</param>
    /// <param name="time">The steady clock of this node.</param>
    /// <param name="ended">Ends the stream, and is cancelled with it.</param>
    public static async Task ServeAsync(
        Func<IReadOnlyList<Command>, CancellationToken, Task<IReadOnlyList<Outcome>>> proposeAsync,
        IAsyncStreamReader<Proposals> proposals,
        IAsyncStreamWriter<Outcomes> answers,
        TimeProvider time,
        CancellationTokenSource ended)
    {
        // No thread is woken just to wait for the outcomes.
        var underWay = Channel.CreateBounded<Task<IReadOnlyList<Outcome>>>(
            new BoundedChannelOptions(MessagesUnderWayMax) { AllowSynchronousContinuations = true });
        var transit = new Transit(time);
        Task answering = AnswerAsync();
        try
        {
            await foreach (Proposals message in proposals.ReadAllAsync(ended.Token))
            {
                if (message.HasSentSeconds)
                {
                    TimeSpan delay = transit.Measure(message.SentSeconds);
                    foreach (Command command in message.Commands)
                    {
                        PullAge.Add(command, delay);
                    }
                }

                await underWay.Writer.WriteAsync(
                    message.Commands.Count == 0 ? Nothing : proposeAsync(message.Commands, ended.Token), ended.Token);
            }
        }
        finally
        {
            underWay.Writer.Complete();
            await answering;
        }

        async Task AnswerAsync()
        {
            try
            {
                await foreach (Task<IReadOnlyList<Outcome>> outcomes in underWay.Reader.ReadAllAsync(CancellationToken.None))
                {
                    await answers.WriteAsync(new Outcomes { Outcomes_ = { await outcomes } }, ended.Token);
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
