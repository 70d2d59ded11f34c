using System.CommandLine;
using System.CommandLine.Help;
using JobNode.Cli.Chains;
using JobNode.Cli.Enrollment;
using JobNode.Cli.Extending;
using JobNode.Cli.Files;
using JobNode.Cli.Locks;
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
        (string Task, Command[] Commands)[] groups =
        [
            ("Submit jobs and get results",
                [EnqueueVerb.Create(), WaitVerb.Create(), ResultsVerb.Create(), PullVerb.Create()]),
            ("List and change jobs",
            [
                JobsVerb.Create(),
                BatchesVerb.Create(),
                BulkVerbs.CreateCancel(),
                BulkVerbs.CreatePause(),
                BulkVerbs.CreateResume(),
                BulkVerbs.CreatePrioritize(),
            ]),
            ("Verify chains and lock secrets",
                [ProofVerb.Create(), ExtendVerb.Create(), VerifyVerb.Create(), LockVerb.Create(), UnlockVerb.Create()]),
            ("Run a cluster",
            [
                ServeVerb.Create(serve),
                ConfigVerb.Create(),
                MemberVerbs.CreateMembers(),
                MemberVerbs.CreateTransfer(),
                MemberVerbs.CreateDrain(),
            ]),
            ("Secure a cluster",
            [
                InitVerb.Create(),
                JoinVerb.Create(),
                LoginVerbs.CreateLogin(),
                LoginVerbs.CreateLogout(),
                InviteVerb.Create(),
                TokensVerb.Create(),
                CertsVerb.Create(),
            ]),
            ("Monitor a cluster",
                [StatusVerbs.CreateStatus(), StatusVerbs.CreateTop(), EventsVerb.Create(), HealthVerb.Create()]),
            ("Back up and repair data",
                [BackupVerb.Create(), DataVerbs.CreateRestore(), DataVerbs.CreateRecover(), DataVerbs.CreateCheck()]),
            ("Test this machine", [BenchVerb.Create(), BurnInVerb.Create()]),
            ("Other commands", [ShellVerbs.CreateCompletion(), ShellVerbs.CreateMan(), ShellVerbs.CreateVersion()]),
        ];
        var root = new RootCommand(
            $"Iterated {HashFunction.List(function => function.Title, "and")} on a cluster: submit jobs to any node, pull "
            + "results from any node.");
        foreach (Command command in groups.SelectMany(group => group.Commands))
        {
            root.Add(command);
        }

        HelpOption help = root.Options.OfType<HelpOption>().Single();

        // These are switches on Windows but valid paths on Linux.
        help.Aliases.Remove("/h");
        help.Aliases.Remove("/?");
        help.Action = new Help(groups);
        return root;
    }

    /// <summary>Returns the words that run a command, such as <c>jobnode members remove</c>.</summary>
    public static string PathOf(Command command)
    {
        Command? parent = command.Parents.OfType<Command>().FirstOrDefault();
        return parent is null ? "jobnode" : $"{PathOf(parent)} {command.Name}";
    }
}
