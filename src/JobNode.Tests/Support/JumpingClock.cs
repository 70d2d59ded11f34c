using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Support;

/// <summary>A wall clock that can jump while the monotonic clock advances steadily.</summary>
internal sealed class JumpingClock(FakeTimeProvider real) : TimeProvider
{
    public TimeSpan Jump { get; set; }

    public override long TimestampFrequency => real.TimestampFrequency;

    public override long GetTimestamp() => real.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => real.GetUtcNow() + Jump;

    public void Advance(TimeSpan time) => real.Advance(time);
}
