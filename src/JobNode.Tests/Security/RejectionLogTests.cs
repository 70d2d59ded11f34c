using System.Net;
using JobNode.Security;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Security;

public sealed class RejectionLogTests
{
    [Fact]
    public void A_noisy_machine_neither_fills_the_log_nor_hides_another()
    {
        var log = new FakeLogCollector();
        var time = new ManualClock();
        var rejections = new RejectionLog(new FakeLogger(log), time);
        for (int port = 1; port <= 50; port++)
        {
            rejections.Write(new IPEndPoint(IPAddress.Loopback, port), new string('a', 100_000));
        }

        for (int machine = 1; machine <= 50; machine++)
        {
            rejections.Write($"machine {machine}", "expired");
        }

        Assert.Equal(RejectionLog.MaxPerMinute, log.Lines.Length);
        Assert.InRange(log.Lines[0].Length, 1, 2 * PeerAuthFailures.MaxReasonLength);
        Assert.Contains("Rejected machine 1: expired (49 more were rejected since the last message)", log.Lines);
        time.Advance(TimeSpan.FromMinutes(1));
        rejections.Write("machine 1", "expired");
        Assert.Contains("(47 more", log.Lines[^1]);
    }
}
