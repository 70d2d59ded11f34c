using System.Text.Json;
using JobNode.Hosting.Telemetry;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Options;

namespace JobNode.Tests.Hosting;

public sealed class LoggingSetupTests
{
    [Fact]
    public void A_line_of_text_has_a_timestamp_with_its_UTC_offset() => Assert.Matches(
        @"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[+-]\d\d:\d\d info: JobNode\.Api\.EventLog\[1\] b is back$", WriteLine(isJson: false));

    [Fact]
    public void A_line_on_a_terminal_has_no_category() =>
        Assert.Matches(@"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d  b is back$", WriteLine(isJson: false, isTerminal: true));

    [Theory]
    [InlineData(LogLevel.Warning, false, "warning: ")]
    [InlineData(LogLevel.Critical, true, "\e[31merror: \e[39m")]
    public void A_problem_on_a_terminal_has_its_level_and_its_exception(LogLevel level, bool hasColor, string label) =>
        Assert.EndsWith(
            $"  {label}b is back\nSystem.IO.IOException: why",
            Format(new TerminalLogFormatter(hasColor), level, new IOException("why")),
            StringComparison.Ordinal);

    [Fact]
    public void A_line_of_JSON_has_the_documented_fields()
    {
        using JsonDocument line = JsonDocument.Parse(WriteLine(isJson: true, isTerminal: true));
        string Read(string name) => line.RootElement.GetProperty(name).ToString();
        Assert.Matches(@"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$", Read("time"));
        Assert.Equal(("b is back", "info"), (Read("message"), Read("level")));
        Assert.Equal(("JobNode.Api.EventLog", "1"), (Read("category"), Read("eventId")));
        Assert.DoesNotContain(line.RootElement.EnumerateObject(), field => char.IsUpper(field.Name[0]));
    }

    [Fact]
    public void A_message_cannot_steer_the_log()
    {
        var log = new FakeLogCollector();
        using ILoggerFactory factory = LoggerFactory.Create(logging => logging.AddProvider(new FakeLoggerProvider(log)));
        new PinnedLogger<LoggingSetupTests>(factory).Log(LogLevel.Warning, 1, "a\u202Eb\nc\e[2J", null, (text, _) => text);
        Assert.Equal(["a\uFFFDb c\uFFFD[2J"], log.Lines);
    }

    private static string WriteLine(bool isJson, bool isTerminal = false)
    {
        var options = new NodeOptions { DataDirectory = "", LogJson = isJson };
        using ServiceProvider services = new ServiceCollection()
            .AddLogging(logging => logging.AddNodeLogging(options, isTerminal))
            .BuildServiceProvider();
        string? name = services.GetRequiredService<IOptions<ConsoleLoggerOptions>>().Value.FormatterName;
        return Format(services.GetServices<ConsoleFormatter>().Single(formatter => formatter.Name == name), LogLevel.Information);
    }

    private static string Format(ConsoleFormatter formatter, LogLevel level, Exception? exception = null)
    {
        using var line = new StringWriter();
        formatter.Write(
            new LogEntry<string>(level, "JobNode.Api.EventLog", 1, "b is back", exception, (text, _) => text),
            scopeProvider: null,
            line);
        return line.ToString().TrimEnd();
    }
}
