using JobNode.Cli.Files;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cli.Files;

public sealed class SlowListingTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly TaskCompletionSource<int> _listing = new();

    [Fact]
    public async Task An_unreachable_node_is_reported_while_the_files_are_still_being_listed()
    {
        Task<int> waiting = WaitWithoutNodeAsync();
        _time.Advance(SlowListing.Threshold);
        await Assert.ThrowsAsync<HttpRequestException>(() => waiting);
    }

    [Fact]
    public async Task A_quick_listing_does_not_try_the_node()
    {
        Task<int> waiting = WaitWithoutNodeAsync();
        _time.Advance(SlowListing.Threshold / 2);
        _listing.SetResult(7);
        Assert.Equal(7, await waiting);
    }

    private Task<int> WaitWithoutNodeAsync() =>
        SlowListing.WaitAsync(_listing.Task, _ => Task.FromException(new HttpRequestException()), _time, CancellationToken.None);
}
