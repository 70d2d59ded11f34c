using System.Buffers;
using System.IO.Pipelines;
using JobNode.Forwarding;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api.Limiting;

/// <summary>
/// What one request holds of the <see cref="MemoryAllowance"/>. The README beside this file lists what a request can hold.
/// </summary>
/// <remarks>Every size is a total, which includes what the request holds already.</remarks>
internal sealed class RequestMemory
{
    /// <summary>A request may hold this much without taking it from the allowance.</summary>
    public const int FreeBytes = 128 << 10;

    /// <summary>An estimate for a job, result or batch in a list. A page of 100 is thus free.</summary>
    public const int BytesPerItem = 1 << 10;

    /// <summary>The CLI and the .NET library give up after 15 s.</summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(10);

    /// <summary>What is left for a request that has already waited for something else, as in a long poll of 10 s.</summary>
    public static readonly TimeSpan MinWait = TimeSpan.FromSeconds(2);

    private readonly HttpContext _http;
    private readonly MemoryAllowance.Share _share;

    /// <summary>What the request holds until it ends. It is added to every size.</summary>
    private long _fixedBytes;

    private RequestMemory(HttpContext http, bool isAnswer)
    {
        _http = http;
        Allowance = http.RequestServices.GetRequiredService<MemoryAllowance>();
        bool hasBody = http.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody == true;
        _share = Allowance.CreateShare(isAnswer || !hasBody);
    }

    /// <summary>For memory that only speeds the request up, and so is never waited for.</summary>
    public MemoryAllowance Allowance { get; }

    /// <summary>A request with a body waits as an upload, unless the first call says that it counts as an answer.</summary>
    public static RequestMemory Of(HttpContext http, bool isAnswer = false)
    {
        if (Find(http) is not { } memory)
        {
            memory = new RequestMemory(http, isAnswer);
            http.Features.Set(memory);
        }

        return memory;
    }

    /// <summary>Returns null if the request has had no need for the allowance.</summary>
    public static RequestMemory? Find(HttpContext http) => http.Features.Get<RequestMemory>();

    /// <summary>Waits until the request may hold this many bytes.</summary>
    /// <param name="bytes">The size.</param>
    /// <param name="elapsed">How long the client has already waited for its response.</param>
    /// <returns>Whether it had to wait.</returns>
    /// <exception cref="ProblemException">The wait has timed out.</exception>
    public async ValueTask<bool> ReserveAsync(long bytes, TimeSpan elapsed = default)
    {
        Task granted = bytes <= FreeBytes ? Task.CompletedTask : _share.GrowAsync(_fixedBytes + bytes);
        if (granted.IsCompleted)
        {
            return false;
        }

        TimeSpan timeout = MaxWait - elapsed > MinWait ? MaxWait - elapsed : MinWait;
        await granted.WaitAsync(timeout, _http.Time, _http.RequestAborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!granted.IsCompleted)
        {
            Release();
            _http.RequestAborted.ThrowIfCancellationRequested();

            // Without a leader, the holders are stuck, and more memory would not help.
            bool hasLeader = _http.RequestServices.GetRequiredService<LeaderClient>().Address is not null;
            throw new ProblemException(hasLeader ? Problems.Overloaded() : ProblemException.NoQuorum(_http));
        }

        return true;
    }

    /// <summary>Waits for memory that the request holds to its end, beside all else.</summary>
    public async ValueTask ReserveFixedAsync(long bytes)
    {
        await ReserveAsync(bytes);
        _fixedBytes += bytes;
    }

    /// <summary>Waits until a read of the queue may list this many items.</summary>
    /// <exception cref="ProblemException">The wait has timed out, or the caller's token was removed meanwhile.</exception>
    public async ValueTask ReserveListAsync(long items)
    {
        // A list without pages can have any size, and must not have to wait until the node is idle.
        bool hasWaited = await ReserveAsync(Math.Min(items * BytesPerItem, Allowance.Capacity / 2));
        var config = _http.RequestServices.GetRequiredService<ConfigGate>();
        if (hasWaited && !await config.TryReauthorizeAsync(_http, _http.RequestAborted))
        {
            throw new ProblemException(ProblemException.NoQuorum(_http));
        }
    }

    /// <summary>Ends a read by leaving it in the body's buffer, once that buffer may grow to <paramref name="bytes"/>.</summary>
    /// <remarks>
    /// The wait comes before the read is marked as examined, because Kestrel would then read ahead again. It begins at half of
    /// the free memory, since the read-ahead adds to what was examined before.
    /// </remarks>
    /// <param name="body">The body, with a read outstanding.</param>
    /// <param name="kept">The part of that read that is not consumed.</param>
    /// <param name="bytes">The most that the caller will buffer before it asks for more.</param>
    /// <exception cref="ProblemException">The wait has timed out. The buffer is then discarded.</exception>
    public async ValueTask KeepAsync(PipeReader body, ReadOnlySequence<byte> kept, long bytes)
    {
        SequencePosition consumed = kept.End;
        try
        {
            if (kept.Length > FreeBytes / 2)
            {
                await ReserveAsync(bytes);
            }

            consumed = kept.Start;
        }
        finally
        {
            body.AdvanceTo(consumed, kept.End);
        }
    }

    /// <summary>Reserves this many bytes, if they are available at once.</summary>
    public bool TryReserve(long bytes) => _share.TryGrow(_fixedBytes + bytes);

    /// <summary>Replaces the reservation by what the request really holds.</summary>
    public void Settle(long bytes) => _share.Resize(_fixedBytes + (bytes > FreeBytes ? bytes : 0));

    public void Release()
    {
        _fixedBytes = 0;
        _share.Dispose();
    }
}
