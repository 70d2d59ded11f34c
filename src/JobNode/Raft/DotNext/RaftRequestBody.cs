using System.IO.Pipelines;
using JobNode.Storage;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Raft.DotNext;

/// <summary>
/// The body of a raft message, whose call is aborted if the sender falls silent. Raft handles one message after the other. If it
/// waited for the rest of a snapshot whose sender has lost power, this voter would never vote again.
/// </summary>
internal sealed class RaftRequestBody(HttpContext http) : PipeReader, IRequestBodyPipeFeature
{
    /// <summary>The sender may have to wait for its disk.</summary>
    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(10);

    private readonly PipeReader _body = http.Request.BodyReader;

    PipeReader IRequestBodyPipeFeature.Reader => this;

    /// <summary>Also tells senders the <see cref="TransferProgress"/>.</summary>
    public static Task UseAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Request.Path.Value == TransferProgress.Path)
        {
            http.Response.Headers[TransferProgress.Header] = $"{ProgressOf(http).Steps}";
            return Task.CompletedTask;
        }

        http.Features.Set<IRequestBodyPipeFeature>(new RaftRequestBody(http));
        return next(http);
    }

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        if (http.Request.ContentLength > TransferProgress.SmallMessageBytes)
        {
            ProgressOf(http).Step();
        }

        ValueTask<ReadResult> reading = _body.ReadAsync(cancellationToken);
        return reading.IsCompleted ? reading : AbortIfIdleAsync(reading);
    }

    public override bool TryRead(out ReadResult result) => _body.TryRead(out result);

    public override void AdvanceTo(SequencePosition consumed) => _body.AdvanceTo(consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) => _body.AdvanceTo(consumed, examined);

    public override void CancelPendingRead() => _body.CancelPendingRead();

    public override void Complete(Exception? exception = null) => _body.Complete(exception);

    private static TransferProgress ProgressOf(HttpContext http) => http.RequestServices.GetRequiredService<RaftLog>().Progress;

    private async ValueTask<ReadResult> AbortIfIdleAsync(ValueTask<ReadResult> reading)
    {
        await using ITimer idleTimer = http.RequestServices.GetRequiredService<TimeProvider>().CreateTimer(
            static http => ((HttpContext)http!).Abort(), http, IdleTimeout, Timeout.InfiniteTimeSpan);
        return await reading;
    }
}
