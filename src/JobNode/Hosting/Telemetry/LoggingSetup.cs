using JobNode.Settings;
using Microsoft.Extensions.Logging.Console;

namespace JobNode.Hosting.Telemetry;

/// <summary>What a node logs, and how its lines look.</summary>
internal static class LoggingSetup
{
    public static ILoggingBuilder AddNodeLogging(this ILoggingBuilder logging, NodeOptions options)
    {
        logging.ClearProviders();
        logging.Services.AddSingleton(typeof(ILogger<>), typeof(PinnedLogger<>));
        if (options.LogJson)
        {
            logging.AddConsole(console => console.FormatterName = JsonLogFormatter.FormatterName);
            logging.Services.AddSingleton<ConsoleFormatter, JsonLogFormatter>();
        }
        else
        {
            logging.AddSimpleConsole(text =>
            {
                text.SingleLine = true;
                text.TimestampFormat = "yyyy-MM-dd HH:mm:sszzz ";
            });
        }

        // A terminal that is paused, or a program that does not read the log, must not stop the node.
        logging.Services.Configure<ConsoleLoggerOptions>(
            console => console.QueueFullMode = ConsoleLoggerQueueFullMode.DropWrite);

        // DotNext logs unreachable members at every heartbeat, and a full disk at every message, with a stack trace. We report
        // such problems once, in a sentence (Worker, NodeLife).
        return logging.SetMinimumLevel(LogLevel.Information)
            .AddFilter("DotNext", LogLevel.None)
            .AddFilter("Grpc", LogLevel.Critical)
            .AddFilter("Microsoft", LogLevel.Warning)
            .AddFilter("Microsoft.AspNetCore.Diagnostics", LogLevel.None)
            // Otherwise, each call gets a trace and a scope of the log, which take a tenth of its memory.
            .AddFilter("Microsoft.AspNetCore.Hosting.Diagnostics", LogLevel.None)
            // Silences warnings about clients that disconnect in the middle of a body.
            .AddFilter("Microsoft.AspNetCore.Server.Kestrel", LogLevel.Error)
            .AddFilter("Microsoft.Extensions.Hosting", LogLevel.None)
            .AddFilter("Microsoft.Hosting.Lifetime", LogLevel.Warning);
    }
}
