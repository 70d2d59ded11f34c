// Needed for pulls forwarded by versions up to 0.9 during a rolling upgrade, whose age the leader tracks (PullAge).
using JobNode.Jobs.Legacy;
using JobNode.Protocol;

namespace JobNode.Forwarding.Legacy;

/// <summary>Estimates a message's delay relative to the fastest one on its stream, without synchronized clocks. A connection that
/// recovers from an outage delivers its backlog late.</summary>
internal sealed class DelayEstimator(TimeProvider time)
{
    /// <summary>An upper bound on the relative drift of two monotonic clocks.</summary>
    private const double MaxDrift = 0.001;

    /// <summary>min(received - sent) over all messages, in seconds. It rises by the maximum drift over time.</summary>
    private double _minOffset = double.PositiveInfinity;
    private double _lastReceived;

    /// <summary>Adds a message's delay to the age of its pulls. Only those versions send the time.</summary>
    public void AddToPulls(Proposals message)
    {
        if (message.HasSentSeconds)
        {
            TimeSpan delay = Measure(message.SentSeconds);
            foreach (Command command in message.Commands)
            {
                PullAge.AddDelay(command, delay);
            }
        }
    }

    /// <param name="sent">The send time in seconds, on the sender's monotonic clock.</param>
    public TimeSpan Measure(double sent)
    {
        double now = time.GetElapsedTime(0).TotalSeconds;
        _minOffset = Math.Min(now - sent, _minOffset + (MaxDrift * (now - _lastReceived)));
        _lastReceived = now;
        return TimeSpan.FromSeconds(now - sent - _minOffset);
    }
}
