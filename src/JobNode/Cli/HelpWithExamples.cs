using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using JobNode.Cli.Output;

namespace JobNode.Cli;

/// <summary>The standard help, followed by examples.</summary>
internal sealed class HelpWithExamples(HelpAction help) : SynchronousCommandLineAction
{
    private static readonly string[] RootExamples =
    [
        "jobnode serve                                   # start a single-node cluster",
        "jobnode enqueue file.bin --iterations 3 --wait  # run a job, print its result",
        "jobnode enqueue photos/ -i 1000 --wait >sums    # the same for a directory",
        "jobnode status                                  # show the cluster's health",
        "jobnode top                                     # the same, live",
    ];

    /// <summary>Width in columns. Defaults to the terminal's.</summary>
    public int Width { set => help.MaxWidth = value; }

    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        help.Invoke(parseResult);
        IReadOnlyList<string> examples = (parseResult.CommandResult.Command as Verb)?.Examples ?? RootExamples;
        parseResult.Out.WriteLine(
            $"""
            Examples:
              {string.Join("\n  ", examples)}

            Every flag has an environment variable: --data-dir is JOBNODE_DATA_DIR.
            Exit codes: 0 success, 1 failure, 2 usage error, 3 unreachable, 4 no leader.
            """);
        return 0;
    }
}
