using JobNode.Settings;
using Microsoft.Extensions.Logging.Console;

namespace JobNode.Hosting.Telemetry;

/// <summary>Configures the node's log filters and output format.</summary>
internal static class LoggingSetup
{
    public static ILoggingBuilder AddNodeLogging(this ILoggingBuilder logging, NodeOptions options, bool isTerminal = false)
    {
        logging.ClearProviders();
        logging.Services.AddSingleton(typeof(ILogger<>), typeof(PinnedLogger<>));
        if (options.LogJson)
        {
            logging.AddConsole(console => console.FormatterName = JsonLogFormatter.FormatterName);
            logging.Services.AddSingleton<ConsoleFormatter, JsonLogFormatter>();
        }
        else if (isTerminal)
        {
            bool hasColor = string.IsNullOrEmpty(Environment.GetEnvironmentVariable("NO_COLOR"));
            logging.AddConsole(console => console.FormatterName = TerminalLogFormatter.FormatterName);
            logging.Services.AddSingleton<ConsoleFormatter>(new TerminalLogFormatter(hasColor));
        }
        else
        {
            logging.AddSimpleConsole(text =>
            {
                text.SingleLine = true;
                text.TimestampFormat = "yyyy-MM-dd HH:mm:sszzz ";

                // By default, a variable that CI systems set for their own .NET tools would color a file.
                text.ColorBehavior = LoggerColorBehavior.Disabled;
            });
        }

        // A paused terminal or a stalled log consumer must not block the node.
        logging.Services.Configure<ConsoleLoggerOptions>(
            console => console.QueueFullMode = ConsoleLoggerQueueFullMode.DropWrite);

        // DotNext logs a stack trace for an unreachable member at every heartbeat, and for a full disk at every message.
        // RunnerService and NodeLifetime report such problems once instead.
        return logging.SetMinimumLevel(LogLevel.Information)
            .AddFilter("DotNext", LogLevel.None)
            .AddFilter("Grpc", LogLevel.Critical)
            .AddFilter("Microsoft", LogLevel.Warning)
            .AddFilter("Microsoft.AspNetCore.Diagnostics", LogLevel.None)
            // Otherwise every request gets an Activity and a logging scope, a tenth of its allocations.
            .AddFilter("Microsoft.AspNetCore.Hosting.Diagnostics", LogLevel.None)
            // This silences warnings about clients that disconnect in the middle of a body.
            .AddFilter("Microsoft.AspNetCore.Server.Kestrel", LogLevel.Error)
            .AddFilter("Microsoft.Extensions.Hosting", LogLevel.None)
            .AddFilter("Microsoft.Hosting.Lifetime", LogLevel.Warning);
    }
}
