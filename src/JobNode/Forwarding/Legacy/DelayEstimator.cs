// Needed for the age of pulls at nodes of versions up to 0.9, during an upgrade (PullAge).
namespace JobNode.Forwarding.Legacy;

/// <summary>
/// Measures how much later than usual the messages of another node arrive. A connection that was interrupted delivers what was
/// sent meanwhile once it is back.
/// </summary>
internal sealed class DelayEstimator(TimeProvider time)
{
    /// <summary>Clocks that should go equally fast differ by less than this part of the time.</summary>
    private const double MaxDrift = 0.001;

    /// <summary>The least difference so far between the clocks of both nodes: that of the quickest message.</summary>
    private double _minOffset = double.PositiveInfinity;
    private double _last;

    /// <param name="sent">When the message was sent, by the clock of its sender.</param>
    public TimeSpan Measure(double sent)
    {
        double now = time.GetElapsedTime(0).TotalSeconds;
        _minOffset = Math.Min(now - sent, _minOffset + (MaxDrift * (now - _last)));
        _last = now;
        return TimeSpan.FromSeconds(now - sent - _minOffset);
    }
}
