using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Support;

internal static class FakeLogExtensions
{
    extension(FakeLogCollector log)
    {
        public string[] Lines => [.. log.GetSnapshot().Select(record => record.Message)];

        public ILogger<T> For<T>() => new FakeLogger<T>(log);
    }
}
