namespace JobNode.Cli.Files;

/// <summary>
/// Listing a large tree can take minutes, which a wrong <c>--node</c> would waste. A quick listing still ends before the node is
/// tried, so that a mistyped path is reported first.
/// </summary>
internal static class SlowListing
{
    public static readonly TimeSpan Threshold = TimeSpan.FromSeconds(2);

    /// <summary>Waits for a listing, and tries the node meanwhile if it takes longer than <see cref="Threshold"/>.</summary>
    public static async Task<T> WaitAsync<T>(
        Task<T> listing, Func<CancellationToken, Task> connect, TimeProvider time, CancellationToken cancellation)
    {
        Task first = await Task.WhenAny(listing, Task.Delay(Threshold, time, cancellation));
        if (first != listing)
        {
            cancellation.ThrowIfCancellationRequested();
            await connect(cancellation);
        }

        return await listing.WaitAsync(cancellation);
    }
}
