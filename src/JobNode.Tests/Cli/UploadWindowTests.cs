using JobNode.Cli;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cli;

public sealed class UploadWindowTests
{
    private const int Bytes = 100_000;

    private readonly FakeTimeProvider _time = new();
    private readonly UploadWindow _window;

    public UploadWindowTests() => _window = new UploadWindow(_time);

    [Theory]
    [InlineData(0, Bytes, 0, UploadWindow.MinUploads)]
    [InlineData(20, Bytes, 0, 20)]
    [InlineData(500, Bytes, 0, UploadWindow.MaxUploads)]
    [InlineData(500, Bytes, 2, UploadWindow.MinUploads)]
    [InlineData(100, 10, 0, UploadWindow.MinUploads)]
    public async Task As_much_is_in_flight_as_was_delivered_in_the_last_second(int files, int bytes, int secondsAgo, int room)
    {
        await DeliverAsync(files, bytes);
        _time.Advance(TimeSpan.FromSeconds(secondsAgo));
        Assert.Equal(room, Fill());
    }

    [Theory]
    [InlineData(0, UploadWindow.MinUploads)]
    [InlineData(11, UploadWindow.MaxUploads)]
    public async Task A_failure_shrinks_the_window_for_a_while(int secondsAgo, int room)
    {
        using (UploadWindow.Slot slot = await _window.AcquireAsync(0, Bytes, default))
        {
            await slot.BackOffAsync(default);
        }

        _time.Advance(TimeSpan.FromSeconds(secondsAgo));
        await DeliverAsync(500, Bytes);
        Assert.Equal(room, Fill());
    }

    [Fact]
    public async Task A_retry_goes_before_later_files()
    {
        using UploadWindow.Slot first = await _window.AcquireAsync(0, Bytes, default);
        Fill();
        Assert.True(first.BackOffAsync(default).IsCompletedSuccessfully);
    }

    private int Fill() => Enumerable.Range(1, 100).Count(order => _window.AcquireAsync(order, Bytes, default).IsCompleted);

    private async Task DeliverAsync(int files, int bytes)
    {
        for (int file = 0; file < files; file++)
        {
            using UploadWindow.Slot slot = await _window.AcquireAsync(0, bytes, default);
            slot.OnDelivered();
        }
    }
}
