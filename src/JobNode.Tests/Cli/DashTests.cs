using System.CommandLine;
using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

/// <summary>Which words that begin with a dash are values.</summary>
public sealed class DashTests
{
    [Theory]
    [InlineData("serve --peers 127.0.0.1 --computeonly", "Unknown flag --computeonly. Did you mean --compute-only?")]
    [InlineData("serve --peers --computeonly", "Unknown flag --computeonly.")]
    [InlineData("serve --peers 127.0.0.1 --thread 4", "Unknown flag --thread. Did you mean --threads?")]
    [InlineData("serve --peers 127.0.0.1 --tokn=secret", "Unknown flag --tokn=....")]
    [InlineData("serve --allow-host a -x", "Unknown flag -x.")]
    [InlineData("certs node a --address b --replce", "Did you mean --replace?")]
    [InlineData("join --via a --computeonly", "Unknown flag --computeonly.")]
    [InlineData("serve --peers 127.0.0.1,-b", "'-b' for --peers")]
    [InlineData("serve --peers=--insecure", "'--insecure' for --peers")]
    [InlineData("serve --peers 127.0.0.1 -", "'-' for --peers")]
    [InlineData("serve --advertise --computeonly", "'--computeonly' for --advertise")]
    [InlineData("serve --listen -a:5000", "'-a:5000' for --listen")]
    [InlineData("status --node --jsn", "'--jsn' for --node")]
    [InlineData("status --node http://-a:5000", "for --node")]
    [InlineData("serve --zone --insecure", "If --insecure is the value, write --zone=--insecure.")]
    [InlineData("enqueue a -i 1 -wb --json", "--batch is empty, because --json is a flag.")]
    [InlineData("members --ca --json remove a", "--ca is empty, because --json is a flag.")]
    public async Task A_misplaced_flag_is_a_usage_error(string line, string message)
    {
        CliRun run = await CliRun.OfAsync(line);

        Assert.Equal((2, null), (run.Code, run.Served));
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("serve", "JOBNODE_PEERS", "127.0.0.1 --insecure")]
    [InlineData("serve --computeonly", "JOBNODE_PEERS", "127.0.0.1")]
    [InlineData("serve --computeonly", "JOBNODE_ALLOW_HOST", "a")]
    [InlineData("serve", "JOBNODE_ADVERTISE", "-a")]
    [InlineData("status", "JOBNODE_NODE", "-a")]
    public async Task A_variable_makes_no_host_of_a_flag_either(string line, string name, string value) =>
        Assert.Equal(2, (await CliRun.OfAsync(line, (name, value))).Code);

    [Fact]
    public void No_flag_of_any_command_is_the_value_of_another()
    {
        RootCommand root = CommandTree.Build((_, _) => Task.FromResult(0));
        foreach (Command command in Descendants(root))
        {
            string[] path = CommandTree.PathOf(command).Split(' ')[1..];
            string[] flags = [.. command.Options.SelectMany(option => option.Aliases.Append(option.Name)), "--help", "-h"];
            Option[] valued = [.. command.Options.Where(option => option.Arity.MinimumNumberOfValues > 0)];

            // All pairs would take seconds, so each flag is tried once in either place.
            for (int i = 0; valued.Length > 0 && i < flags.Length; i++)
            {
                string name = valued[i % valued.Length].Name;
                Assert.Throws<CliException>(() => Check([.. path, name, flags[i]]));
            }
        }

        void Check(string[] words) => UsageErrors.RejectFlagsAsValues(ParsedArguments.Parse(root, words, new Variables([])));

        static IEnumerable<Command> Descendants(Command command) => command.Subcommands.SelectMany(Descendants).Prepend(command);
    }

    [Theory]
    [InlineData("enqueue a -i 1 --batch=--wait", "--batch", "--wait")]
    [InlineData("enqueue a -i 1 --batch=--wait --wait", "--batch", "--wait")]
    [InlineData("enqueue a -i 1 --batch -weekly", "--batch", "-weekly")]
    [InlineData("enqueue a -i 1 --batch --follow", "--batch", "--follow")]
    [InlineData("enqueue a -i 1 --batch -5", "--batch", "-5")]
    [InlineData("enqueue -i 1 --batch b -- --exclude --wait", "--batch", "b")]
    [InlineData("enqueue - -i 1 --token-file -", "--token-file", "-")]
    [InlineData("jobs --batch=--json", "--batch", "--json")]
    [InlineData("jobs --search -old", "--search", "-old")]
    [InlineData("status --node a-:5000 --watch --json", "--node", "a-:5000")]
    [InlineData("serve --compute-only --peers a", "--zone", "--compute-only")]
    public void Other_values_may_begin_with_a_dash(string line, string flag, string value)
    {
        var variables = new Variables([("JOBNODE_ZONE", "--compute-only")]);
        var arguments = ParsedArguments.Parse(CommandTree.Build((_, _) => Task.FromResult(0)), line.Split(' '), variables);

        UsageErrors.RejectFlagsAsValues(arguments);
        UsageErrors.RejectUnknownFlags(arguments);

        Assert.Empty(arguments.Result.Errors);
        Assert.Equal(value, arguments.Result.GetValue<string>(flag));
    }

    [Theory]
    [InlineData("photos", "--batch photos")]
    [InlineData("-h", "--batch=-h")]
    public void Advice_attaches_a_value_that_begins_with_a_dash(string batch, string advised) =>
        Assert.Equal(advised, JobNode.Platform.Shell.Flag("--batch", batch));
}
