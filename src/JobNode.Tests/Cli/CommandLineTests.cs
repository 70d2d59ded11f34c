using System.CommandLine;
using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

public sealed class CommandLineTests
{
    private static readonly Command[] Commands = [.. Descendants(CommandTree.Build((_, _) => Task.FromResult(0)))];

    [Theory]
    [InlineData("statsu", "status")]
    [InlineData("status --nod a:5000", "--node")]
    [InlineData("--json status", "Put --json after the command.")]
    [InlineData("--batch b cancel", "Put --batch after the command.")]
    [InlineData("--data-dir x status", "Unknown flag --data-dir. Run")]
    [InlineData("--node", "A command is missing.")]
    [InlineData("status --node ftp://a", "'ftp://a' for --node")]
    [InlineData("status --watch soon", "'soon' for --watch")]
    [InlineData("enqueue a", "--iterations")]
    [InlineData("enqueue a --iterations 0", "'0' for --iterations: expected a whole number")]
    [InlineData("enqueue a --iterations 3 --wiat", "Unknown flag --wiat")]
    [InlineData("pull --order best", "oldest")]
    [InlineData("pull --count 3", "--follow")]
    [InlineData("pull --follow --idempotency-key mine", "--idempotency-key")]
    [InlineData("pull --exec true", "--follow")]
    [InlineData("pull --follow --exec true --top 5", "remove --top")]
    [InlineData("pull --follow --lease 5", "--exec")]
    [InlineData("pull --follow --exec true --lease 13h", "'13h' for --lease: expected seconds from 1 to 43200")]
    [InlineData("jobs --all --limit 3", "--all and --limit")]
    [InlineData("events --last 99999d", "up to 36500d")]
    [InlineData("backup --jsn", "Unknown flag --jsn")]
    [InlineData("wait -x", "Unknown flag -x")]
    [InlineData("unlock --no-such-flag lock.json", "Unknown flag --no-such-flag.")]
    [InlineData("unlock --no-such-flag=secret lock.json", "Unknown flag --no-such-flag=....")]
    [InlineData("lock -x value file --for 1s", "Unknown flag -x.")]
    [InlineData("enqueue --iteratons 3 file", "Unknown flag --iteratons. Did you mean --iterations?")]
    [InlineData("restore --frce a.backup --data-dir data", "Unknown flag --frce.")]
    [InlineData("members remove --now node", "Unknown flag --now.")]
    [InlineData("config set --bogus retention 1h", "Unknown flag --bogus. Run")]
    [InlineData("completion --bogus bash", "Unknown flag --bogus. Run")]
    [InlineData("pull --idempotency-key ä", "only ASCII letters")]
    [InlineData("wait x --timeout soon", "'soon' for --timeout: expected a time such as")]
    [InlineData("members demote x", "demote")]
    [InlineData("restore a.backup", "--data-dir")]
    [InlineData("wait", "job IDs or --batch")]
    [InlineData("wait x --batch b", "not both")]
    [InlineData("pull --all --top 3", "--all and --top")]
    [InlineData("pull --all --follow", "choose one")]
    [InlineData("pull --all --idempotency-key mine", "--all chooses its own keys")]
    [InlineData("cancel --all-clients", "job IDs or a filter")]
    [InlineData("cancel --client ana --all-clients", "cannot be used together")]
    public async Task A_wrong_command_line_exits_with_2_and_says_what_is_wrong(string line, string hint)
    {
        // Nothing listens on port 1.
        CliRun run = await CliRun.OfAsync(line, ("JOBNODE_NODE", "127.0.0.1:1"));
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("enqueue||--iterations|1", 2, "the FILE argument is empty. Specify a path. Nothing was sent.")]
    [InlineData("verify||--step|1", 1, "the FILE argument is empty. Specify a path.")]
    [InlineData("lock||--for|1s", 1, "the FILE argument is empty. Specify a path.")]
    [InlineData("unlock|", 1, "the FILE argument is empty. Specify a path.")]
    [InlineData("backup|", 1, "the FILE argument is empty. Specify a path.")]
    [InlineData("restore||--data-dir|/nowhere/data", 1, "the FILE argument is empty. Specify a path.")]
    [InlineData("check|", 1, "the DIR argument is empty. Specify a path.")]
    public async Task An_empty_path_is_called_empty(string words, int code, string message)
    {
        CliRun run = await CliRun.OfAsync(words.Split('|'));
        Assert.Equal((code, $"jobnode: {message}\n"), (run.Code, run.Errors));
    }

    [Theory]
    [InlineData("list", "'jobnode jobs' or 'jobnode batches'")]
    [InlineData("LS", "'jobnode jobs' or 'jobnode batches'")]
    [InlineData("result", "'jobnode results' or 'jobnode pull'")]
    [InlineData("logs", "'jobnode events'")]
    [InlineData("statsu", "'jobnode status'")]
    [InlineData("enq file", "'jobnode enqueue'")]
    [InlineData("batch", "'jobnode batches'")]
    [InlineData("members remoev x", "'jobnode members remove'")]
    [InlineData("jobs --bacth b", "--batch")]
    [InlineData("pull --folow", "--follow")]
    [InlineData("--node a statsu", "'jobnode status'")]
    [InlineData("--nod a status", "--node")]
    [InlineData("--json status", null)]
    [InlineData("cancel --all", "--state pending")]
    [InlineData("pause --client ana --all", "--state pending")]
    [InlineData("cancel --batch b --all", "--all-clients")]
    [InlineData("resume --state paused --all", "--all-clients")]
    [InlineData("cancel --search a --all", "--all-clients")]
    [InlineData("wait --all", "--batch NAME")]
    [InlineData("results 5f3a9c0e71b2", "'jobnode jobs 5f3a9c0e71b2'")]
    [InlineData("results 503090007102", "'jobnode jobs 503090007102'")]
    [InlineData($"results {FakeNode.NewId}", $"'jobnode jobs {FakeNode.NewId}'")]
    [InlineData("pull 0e71b2 -n a:1", "'jobnode jobs 0e71b2 --node a:1'")]
    [InlineData("results 2027-01-31", "--batch 2027-01-31")]
    [InlineData("results 202701311200", "--batch 202701311200")]
    [InlineData("results facade", "--batch facade")]
    [InlineData("cancel 5f3a9c0e71b2 --all", null)]
    [InlineData("banana", null)]
    [InlineData("x", null)]
    [InlineData("status -q", null)]
    public async Task Only_a_plausible_command_or_flag_is_suggested(string line, string? meant)
    {
        CliRun run = await CliRun.OfAsync(line);
        Assert.Equal(2, run.Code);
        Assert.Equal(meant, run.Errors.Split("Did you mean ").ElementAtOrDefault(1)?.Split('?')[0]);
    }

    [Theory]
    [InlineData("status a b c", "Unexpected argument 'a'.")]
    [InlineData("status --nod a:5000", "Unknown flag --nod. Did you mean --node?")]
    [InlineData("status --node", "--node needs a value.")]
    [InlineData("status --node a --node b", "--node takes only one value.")]
    [InlineData("restore a.backup", "--data-dir is missing.")]
    [InlineData("unlock", "FILE is missing.")]
    [InlineData("tokens", "A command is missing.")]
    [InlineData("completion csh", "SHELL must be one of: 'bash', 'zsh', 'fish'.")]
    public async Task A_usage_error_is_one_message_in_our_own_words(string line, string problem)
    {
        CliRun run = await CliRun.OfAsync(line);
        Assert.Equal((2, $"jobnode: {problem} Run 'jobnode {line.Split(' ')[0]} --help' for usage.\n"), (run.Code, run.Errors));
    }

    [Fact]
    public async Task Without_arguments_the_help_is_all_that_is_printed()
    {
        CliRun run = await CliRun.OfAsync("");
        Assert.Equal((2, "", (await CliRun.OfAsync("--help")).Output), (run.Code, run.Output, run.Errors));
    }

    [Fact]
    public async Task Every_guess_of_a_command_leads_to_commands_that_exist()
    {
        foreach ((string guesses, string commands) in Suggestions.Synonyms)
        {
            foreach (string[] words in commands.Split(',').Select(line => line.Split(' ')))
            {
                Command meant = Assert.Single(Commands, command => CommandTree.PathOf(command) == $"jobnode {words[0]}");
                Assert.Empty(words[1..].Except(meant.Options.Select(flag => flag.Name)));
                foreach (string guess in guesses.Split(' '))
                {
                    Assert.Contains($"'jobnode {string.Join(' ', words)}'", (await CliRun.OfAsync(guess)).Errors);
                }
            }
        }
    }

    [Theory]
    [InlineData("jobs")]
    [InlineData("batches")]
    [InlineData("members")]
    public async Task A_command_that_lists_also_takes_the_word_list(string command)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"jobs\":[],\"batches\":[]}");
        CliRun run = await node.RunAsync($"{command} list --json");
        Assert.Equal((0, (await node.RunAsync($"{command} --json")).Output), (run.Code, run.Output));
    }

    [Fact]
    public void Every_yes_has_a_short_form()
    {
        Option[] flags = [.. Commands.SelectMany(command => command.Options).Where(flag => flag.Name == "--yes")];
        Assert.NotEmpty(flags);
        Assert.All(flags, flag => Assert.Contains("-y", flag.Aliases));
    }

    [Fact]
    public async Task Flags_come_from_the_environment_unless_they_are_given()
    {
        CliRun run = await CliRun.OfAsync(
            "serve --listen 127.0.0.1:8000",
            ("JOBNODE_LISTEN", "127.0.0.1:7000"),
            ("JOBNODE_CLUSTER_LISTEN", "0.0.0.0:7001"),
            ("JOBNODE_INSECURE", "1"),
            ("JOBNODE_PEERS", "a,b:7001"));
        Assert.Equal(0, run.Code);
        Assert.Equal("127.0.0.1:8000", run.Served!.Listen.ToString());
        Assert.Equal("0.0.0.0:7001", run.Served.ClusterListen.ToString());
        Assert.Equal(["a:5001", "b:7001"], run.Served.Peers.Select(peer => peer.ToString()));
    }

    [Fact]
    public async Task A_connection_flag_may_precede_the_subcommand()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        CliRun run = await CliRun.OfAsync($"members --json --node {node.Address} remove nobody");
        Assert.Contains("no node has the ID or address 'nobody'", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("invite")]
    [InlineData("tokens")]
    [InlineData("jobs")]
    [InlineData("jobs --batch list")]
    [InlineData("batches --json")]
    [InlineData("members --json")]
    public async Task A_connection_flag_may_precede_a_subcommand(string command) =>
        Assert.Equal(ExitCode.Unreachable, (await CliRun.OfAsync($"{command} --node 127.0.0.1:1 list")).Code);

    [Theory]
    [InlineData("jobs")]
    [InlineData("members")]
    public async Task After_two_dashes_list_is_an_argument_like_any_other(string command)
    {
        CliRun other = await CliRun.OfAsync($"{command} --node 127.0.0.1:1 -- zzzz");
        CliRun list = await CliRun.OfAsync($"{command} --node 127.0.0.1:1 -- list");

        Assert.Equal(other.Code, list.Code);
        Assert.Contains("'list'", list.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--node NODE members remove nobody")]
    [InlineData("members --node NODE remove nobody")]
    [InlineData("--node=NODE members remove nobody")]
    [InlineData("-n NODE members remove -- nobody")]
    public async Task A_connection_flag_may_precede_the_command_and_still_overrides_its_variable(string line)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        CliRun run = await CliRun.OfAsync(line.Replace("NODE", node.Address), ("JOBNODE_NODE", "127.0.0.1:1"));
        Assert.Contains("no node has the ID or address 'nobody'", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_help_of_serve_groups_all_flags_and_has_those_of_a_first_cluster_on_its_first_screen()
    {
        string[] lines = (await CliRun.OfAsync("serve --help")).Output.Split('\n');
        Assert.DoesNotContain("Flags:", lines);
        Assert.Equal(
            ["--data-dir", "--listen", "--cluster-listen", "--peers", "--advertise", "--insecure"],
            lines[..23].Where(line => line.StartsWith("  --", StringComparison.Ordinal)).Select(line => line.Split(' ')[2]));
    }

    [Fact]
    public async Task A_wrong_variable_is_named_and_the_token_is_not_shown()
    {
        CliRun run = await CliRun.OfAsync("pull", ("JOBNODE_TOP", "many"), ("JOBNODE_TOKEN", "a-secret-token"));
        Assert.Equal(2, run.Code);
        Assert.Contains("JOBNODE_TOP", run.Errors, StringComparison.Ordinal);
        Assert.DoesNotContain("a-secret-token", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("status --node ana:hunter2@127.0.0.1:1")]
    [InlineData("status --node http://ana:hunter2@127.0.0.1:1")]
    [InlineData("status --node http://ana:hunter2/hunter2@127.0.0.1:1")]
    [InlineData("status http://ana:hunter2@127.0.0.1:1")]
    [InlineData("status --tokn=hunter2")]
    [InlineData("jobs --password=hunter2")]
    [InlineData("https://hunter2@127.0.0.1:1")]
    [InlineData("serve --peers a,http://ana:hunter2,hunter2@b")]
    [InlineData("serve --advertise ana:hunter2@b")]
    public async Task No_error_repeats_a_password(string line)
    {
        CliRun run = await CliRun.OfAsync(line, ("JOBNODE_NODE", "http://ana:hunter2@127.0.0.1:1"));
        Assert.NotEqual(0, run.Code);
        Assert.DoesNotContain("hunter2", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_help_lists_each_command_once_under_its_task()
    {
        string help = (await CliRun.OfAsync("--help")).Output;
        Assert.Contains("Submit jobs and get results:\n  enqueue  ", help, StringComparison.Ordinal);
        Assert.All(Commands[0].Subcommands, command => Assert.Equal(2, help.Split($"\n  {command.Name}  ").Length));
    }

    [Fact]
    public async Task Variables_tolerate_quotes_comments_and_CRLF()
    {
        CliRun run = await CliRun.OfAsync(
            "serve --compute-only=no",
            ("JOBNODE_DATA_DIR", "\"/nowhere/data\"\r"),
            ("JOBNODE_MAX_BODY", "10MB\r"),
            ("JOBNODE_LISTEN", "\uFEFF0.0.0.0:7000  # every interface"),
            ("JOBNODE_INSECURE", "yes"),
            ("jobnode_zone", "a"),
            ("JOBNODE_PEERS", "\"http://127.0.0.1:7001/ ; ::1\""));
        Assert.Equal((0, ""), (run.Code, run.Errors));
        Assert.Equal("/nowhere/data", run.Served!.DataDirectory);
        Assert.Equal(10_000_000, run.Served.MaxBodyBytes);
        Assert.Equal("0.0.0.0:7000", run.Served.Listen.ToString());
        Assert.Equal("a", run.Served.Zone);
        Assert.Equal(["127.0.0.1:7001", "[::1]:5001"], run.Served.Peers.Select(peer => peer.ToString()));
    }

    [Theory]
    [InlineData("serve --insecure=maybe", "'maybe' for --insecure (JOBNODE_INSECURE): expected yes or no")]
    [InlineData("serve --data-dir ~/data", "it contains ~")]
    public async Task An_ambiguous_value_is_rejected_with_a_hint(string line, string hint)
    {
        CliRun run = await CliRun.OfAsync(line);
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unknown_variables_are_named_but_not_those_of_other_commands_or_of_containers()
    {
        CliRun run = await CliRun.OfAsync(
            "serve",
            ("JOBNODE_DATADIR", "/data"),
            ("JOBNODE_PORT", "6000"),
            ("JOBNODE_NODE", "a:5000"),
            ("JOBNODE_RELEASE", "https://example.org"),
            ("PATH", "/bin"));
        Assert.Equal(0, run.Code);
        Assert.Equal(
            "jobnode: ignored unknown variables: JOBNODE_DATADIR (did you mean JOBNODE_DATA_DIR?), JOBNODE_PORT\n", run.Errors);

        run = await CliRun.OfAsync(
            "serve",
            ("JOBNODE_PORT", "tcp://10.0.0.1:5000"),
            ("JOBNODE_SERVICE_HOST", "10.0.0.1"),
            ("JOBNODE_SERVICE_PORT_HTTP", "5000"),
            ("JOBNODE_PORT_5000_TCP_ADDR", "10.0.0.1"),
            ("JOBNODE_API_SERVICE_PORT", "5000"),
            ("JOBNODE_NAME", "/web/jobnode"));
        Assert.Equal((0, ""), (run.Code, run.Errors));
    }

    [Theory]
    [InlineData("serve --workers 2", "Did you mean --threads?")]
    [InlineData("serve --voters 5", "--voters")]
    [InlineData("serve --reap-after=24h", "--reap-after")]
    [InlineData("serve --no-rebuild", "--no-rebuild")]
    [InlineData("serve --scrub-every 0", "--scrub-every")]
    [InlineData("lock key --for 1s --place progress", "Did you mean --progress-file?")]
    [InlineData("lock key --for 1s --checkpoint progress", "Did you mean --progress-file?")]
    [InlineData("restore nowhere.backup --data-dir /nowhere/data --advertise a", "--advertise")]
    [InlineData("members promote 1f2e", "promote")]
    [InlineData("bench load", "load")]
    public async Task A_removed_flag_or_command_is_refused(string line, string hint)
    {
        CliRun run = await CliRun.OfAsync(line);
        Assert.Equal((2, null), (run.Code, run.Served));
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("serve", "JOBNODE_WORKERS", "JOBNODE_THREADS")]
    [InlineData("lock key --for 1s", "JOBNODE_PLACE", "JOBNODE_PROGRESS_FILE")]
    [InlineData("lock key --for 1s", "JOBNODE_CHECKPOINT", "JOBNODE_PROGRESS_FILE")]
    public async Task A_removed_variable_stops_only_the_command_that_read_it(string line, string name, string successor)
    {
        CliRun run = await CliRun.OfAsync(line, (name, "0"));
        Assert.Equal((2, null), (run.Code, run.Served));
        Assert.Contains($"{name} no longer exists. Rename it to {successor}.", run.Errors, StringComparison.Ordinal);
        Assert.Equal(0, (await CliRun.OfAsync("version", (name, "0"))).Code);
        Assert.Equal(0, (await CliRun.OfAsync($"{line} --help", (name, "0"))).Code);
    }

    [Fact]
    public async Task An_unexpected_error_becomes_a_one_line_message()
    {
        using var errors = new StringWriter();
        var cli = new CommandLine((_, _) => throw new InvalidOperationException("The sky\nfell."))
        {
            Error = errors,
            Variables = new Variables([]),
        };
        Assert.Equal(1, await cli.RunAsync(["serve"]));
        Assert.StartsWith("jobnode: this should not have happened: The sky fell. Please report it", errors.ToString());
        Assert.Single(errors.ToString().TrimEnd().Split('\n'));
    }

    [Fact]
    public async Task Help_fits_into_80_columns_and_the_examples_use_flags_that_exist()
    {
        foreach (Command command in Commands)
        {
            string path = CommandTree.PathOf(command)["jobnode".Length..];
            string help = (await CliRun.OfAsync($"{path} --help")).Output;
            string[] examples = help[help.IndexOf("Examples:", StringComparison.Ordinal)..].Split('\n');
            Assert.All(help.Split('\n'), line => Assert.InRange(line.Length, 0, 80));
            string unwrapped = string.Join(' ', help.Split('\n', StringSplitOptions.TrimEntries));
            Assert.All(command.Options.Where(flag => !flag.Hidden), flag => Assert.Contains(flag.Description!, unwrapped));
            Assert.InRange(command.Description!.Length, 1, command is RootCommand ? 100 : 56);
            string[] flags = [.. Commands.SelectMany(other => other.Options).Select(option => option.Name)];
            string[] used = [.. examples.TakeWhile(line => line.Length > 0)
                .SelectMany(line => line.Split('#')[0].Split(' '))
                .Where(word => word.StartsWith("--", StringComparison.Ordinal))];
            Assert.All(used, flag => Assert.Contains(flag, flags));
        }
    }

    [Fact]
    public async Task A_script_may_have_CRLF_line_endings() =>
        Assert.True((await CliRun.OfAsync(["serve", "--insecure", "\r"])).Served!.Insecure);

    [Fact]
    public async Task Help_is_a_command_too()
    {
        Assert.Equal((await CliRun.OfAsync("--help")).Output, (await CliRun.OfAsync("help")).Output);
        Assert.Equal((await CliRun.OfAsync("--help")).Output, (await CliRun.OfAsync("/h")).Output);
        Assert.Equal((await CliRun.OfAsync("pull --help")).Output, (await CliRun.OfAsync("help pull")).Output);
    }

    [Fact]
    public void Every_command_can_print_JSON_except_those_whose_output_is_for_other_programs_anyway()
    {
        string[] without = [.. Commands
            .Where(command => command is { Hidden: false, Action: not null })
            .Where(command => command.Options.All(flag => flag.Name != "--json"))
            .Select(command => command.Name)];
        Assert.Equal(["proof", "lock", "unlock", "serve", "completion", "man"], without);
    }

    [Fact]
    public async Task Only_the_JSON_of_the_version_names_the_runtime()
    {
        Assert.Matches(@"^jobnode \S+\s*$", (await CliRun.OfAsync("version")).Output);
        Assert.Contains($"\"runtime\":\"{Environment.Version}\"", (await CliRun.OfAsync("version --json")).Output);
    }

    [Fact]
    public async Task The_man_page_lists_every_command_and_flag()
    {
        string page = (await CliRun.OfAsync("man")).Output.Replace("\\-", "-", StringComparison.Ordinal);
        foreach (Command command in Commands.Where(command => !command.Hidden))
        {
            Assert.Contains($".SH {CommandTree.PathOf(command)}\n", page, StringComparison.Ordinal);
            Assert.All(
                command.Options.Where(option => !option.Hidden),
                option => Assert.Contains(option.Name, page, StringComparison.Ordinal));
        }
    }

    [Fact]
    public async Task Arguments_are_never_response_files_or_Windows_switches()
    {
        using var list = TempPath.CreateFile();
        await File.WriteAllTextAsync(list, "--compute-only");
        Assert.Equal($"@{list}", (await CliRun.OfAsync($"serve --zone @{list}")).Served!.Zone);

        foreach (string name in (string[])["/h", "/?", "@/h", "-- -h", "-- --json=x"])
        {
            CliRun run = await CliRun.OfAsync($"check {name}");
            Assert.Equal(1, run.Code);
            Assert.Contains($"{name.Split(' ')[^1]} does not exist", run.Errors, StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData("JOBNODE_NODE", "127.0.0.1:1")]
    [InlineData("JOBNODE_CA", "/nowhere/ca.pem")]
    [InlineData("JOBNODE_TOKEN_FILE", "/nowhere/token")]
    public async Task An_error_names_the_variable_that_caused_it(string name, string value)
    {
        string errors = (await CliRun.OfAsync("status", (name, value))).Errors;
        Assert.Contains($"The variable {name} is set to {value}", errors, StringComparison.Ordinal);
        Assert.DoesNotContain("JOBNODE", (await CliRun.OfAsync("status --node 127.0.0.1:1")).Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("jobnode pull --order=n", "newest")]
    [InlineData("jobnode members r", "release remove")]
    [InlineData("jobnode pull --order n", "newest")]
    [InlineData("jobnode pull --fo", "--follow")]
    public async Task Shells_can_complete_commands_flags_and_values(string typed, string words)
    {
        CliRun run = await CliRun.OfAsync([$"[suggest:{typed.Length}]", typed]);
        Assert.Equal(words.Split(' '), run.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries));
    }

    private static IEnumerable<Command> Descendants(Command command) =>
        command.Subcommands.SelectMany(Descendants).Prepend(command);
}
