using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Hosting.Http2;

/// <summary>A request's body that reopens its stream's window as it is read, and enlarges it if the node allows.</summary>
/// <param name="body">Kestrel's body.</param>
/// <param name="windows">The node's windows.</param>
/// <param name="grant">Sends an increment of the window to the client.</param>
internal sealed class WindowedBody(PipeReader body, StreamWindows windows, Action<int> grant)
    : ObservedReader(body), IRequestBodyPipeFeature, IDisposable
{
    private bool _isLarge;

    /// <summary>What was read since the last grant.</summary>
    private long _readBytes;

    PipeReader IRequestBodyPipeFeature.Reader => this;

    public void Dispose()
    {
        if (_isLarge)
        {
            windows.ReleaseLarge();
        }
    }

    protected override void OnExamined(in ReadOnlySequence<byte> bytes) => _readBytes += bytes.Length;

    protected override void OnAdvanced()
    {
        if (IsCompleted || _readBytes < (_isLarge ? StreamWindows.LargeBytes : windows.InitialBytes) / 4)
        {
            return;
        }

        int increment = (int)_readBytes;
        _readBytes = 0;
        if (!_isLarge && windows.TryAcquireLarge())
        {
            _isLarge = true;
            increment += StreamWindows.LargeBytes - windows.InitialBytes;
        }

        grant(increment);
    }
}
