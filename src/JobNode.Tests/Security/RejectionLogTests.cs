using System.Net;
using JobNode.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Security;

public sealed class RejectionLogTests
{
    [Fact]
    public void A_noisy_machine_neither_fills_the_log_nor_hides_another()
    {
        using var log = new RecordedLog();
        var time = new ManualClock();
        var rejections = new RejectionLog(log, time);
        for (int port = 1; port <= 50; port++)
        {
            rejections.Write(new IPEndPoint(IPAddress.Loopback, port), new string('a', 100_000));
        }

        for (int machine = 1; machine <= 50; machine++)
        {
            rejections.Write($"machine {machine}", "expired");
        }

        Assert.Equal(RejectionLog.MaxPerMinute, log.Lines.Count);
        Assert.InRange(log.Lines.First().Length, 1, 2 * PeerAuthFailures.MaxReasonLength);
        Assert.Contains("Rejected machine 1: expired (49 more were rejected since the last message)", log.Lines);
        time.Advance(TimeSpan.FromMinutes(1));
        rejections.Write("machine 1", "expired");
        Assert.Contains("(47 more", log.Lines.Last());
    }
}
