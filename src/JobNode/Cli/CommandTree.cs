using System.CommandLine;
using System.CommandLine.Help;
using JobNode.Cli.Chains;
using JobNode.Cli.Files;
using JobNode.Cli.Legacy;
using JobNode.Cli.Operations;
using JobNode.Cli.Queues;
using JobNode.Hashing;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>All commands. The help, completions, man page and reference are generated from this tree.</summary>
internal static class CommandTree
{
    /// <param name="serve">Runs a node until the token is cancelled.</param>
    public static RootCommand Build(Func<NodeOptions, CancellationToken, Task<int>> serve)
    {
        var root = new RootCommand(
            $"Iterated {HashFunction.List(function => function.Title, "and")} on a cluster: submit jobs to any node, pull "
            + "results from any node.")
        {
            ServeVerb.Create(serve),
            StatusVerbs.CreateStatus(),
            StatusVerbs.CreateTop(),
            EventsVerb.Create(),
            HealthVerb.Create(),
            EnqueueVerb.Create(),
            JobsVerb.Create(),
            BatchesVerb.Create(),
            ResultsVerb.Create(),
            PullVerb.Create(),
            WaitVerb.Create(),
            BulkVerbs.CreateCancel(),
            BulkVerbs.CreatePause(),
            BulkVerbs.CreateResume(),
            BulkVerbs.CreatePrioritize(),
            VerifyVerb.Create(),
            LockVerb.Create(),
            UnlockVerb.Create(),
            MemberVerbs.CreateMembers(),
            MemberVerbs.CreateTransfer(),
            MemberVerbs.CreateDrain(),
            CertsVerb.Create(),
            DataVerbs.CreateBackup(),
            DataVerbs.CreateRestore(),
            DataVerbs.CreateRecover(),
            DataVerbs.CreateCheck(),
            BenchVerb.Create(),
            BurnInVerb.Create(),
            ShellVerbs.CreateCompletion(),
            ShellVerbs.CreateMan(),
            ShellVerbs.CreateVersion(),
        };
        LegacyNames.AddTo(root);
        HelpOption help = root.Options.OfType<HelpOption>().Single();

        // These are switches on Windows but valid paths on Linux.
        help.Aliases.Remove("/h");
        help.Aliases.Remove("/?");
        help.Action = new HelpWithExamples((HelpAction)help.Action!);
        return root;
    }

    /// <summary>For example <c>jobnode members remove</c>.</summary>
    public static string PathOf(Command command) => command.Parents.OfType<Command>().FirstOrDefault() is { } parent
        ? $"{PathOf(parent)} {command.Name}"
        : "jobnode";
}
