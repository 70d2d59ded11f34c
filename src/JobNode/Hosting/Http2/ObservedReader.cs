using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace JobNode.Hosting.Http2;

/// <summary>Passes another reader through, and sees each byte once, when it is first examined.</summary>
internal abstract class ObservedReader(PipeReader inner) : PipeReader
{
    private ReadResult _read;

    /// <summary>How many of the unconsumed bytes were examined before.</summary>
    private long _examinedBytes;

    /// <summary>Whether the last read had all the remaining bytes.</summary>
    protected bool IsCompleted => _read.IsCompleted;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
        _read = await inner.ReadAsync(cancellationToken);

    public override bool TryRead(out ReadResult result)
    {
        bool hasRead = inner.TryRead(out result);
        _read = hasRead ? result : _read;
        return hasRead;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        ReadOnlySequence<byte> seen = _read.Buffer.Slice(0, examined);
        if (seen.Length > _examinedBytes)
        {
            OnExamined(seen.Slice(_examinedBytes));
            _examinedBytes = seen.Length;
        }

        _examinedBytes -= seen.Slice(0, consumed).Length;
        inner.AdvanceTo(consumed, examined);
        OnAdvanced();
    }

    public override void CancelPendingRead() => inner.CancelPendingRead();

    public override void Complete(Exception? exception = null) => inner.Complete(exception);

    public override ValueTask CompleteAsync(Exception? exception = null) => inner.CompleteAsync(exception);

    /// <summary>The bytes are valid only during this call.</summary>
    protected abstract void OnExamined(in ReadOnlySequence<byte> bytes);

    /// <summary>Called once the other reader knows of what was examined.</summary>
    protected virtual void OnAdvanced()
    {
    }
}
