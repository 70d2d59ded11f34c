using System.IO.Pipelines;
using JobNode.Runtime;
using JobNode.Storage;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Raft.DotNext;

/// <summary>Wraps the body of a raft request to abort it after an idle timeout, and to count the progress of large
/// transfers.</summary>
/// <remarks>
/// Works around: DotNext handles one message at a time, and reads its body without a timeout. If the sender of a snapshot lost
/// power midway, this voter would never vote again.
/// </remarks>
internal sealed class RaftRequestBody(HttpContext http) : PipeReader, IRequestBodyPipeFeature
{
    /// <summary>This allows for a slow disk on the sender.</summary>
    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(10);

    private readonly PipeReader _body = http.Request.BodyReader;

    PipeReader IRequestBodyPipeFeature.Reader => this;

    /// <summary>Middleware that installs the wrapper.</summary>
    public static Task UseAsync(HttpContext http, RequestDelegate next)
    {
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
        var failureClock = http.RequestServices.GetRequiredKeyedService<TimeProvider>(FailureClockAttribute.ServiceKey);
        await using ITimer idleTimer = failureClock.CreateTimer(
            static http => ((HttpContext)http!).Abort(), http, IdleTimeout, Timeout.InfiniteTimeSpan);
        return await reading;
    }
}
