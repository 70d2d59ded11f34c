using System.Text.RegularExpressions;
using JobNode.Harness;
using JobNode.Hashing.Kernels;
using JobNode.Tests.Processes;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Pastes the manual's recipes, with small counts, on three nodes whose leader is killed on the way.</summary>
[SystemTest("python3")]
[BinaryTest]
public sealed partial class RecipeTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_lock_outlasts_its_command_a_consumer_the_leader_and_a_node_that_sometimes_miscalculates()
    {
        Dictionary<string, string> variables = new() { ["JOBNODE_THREADS"] = "1", ["JOBNODE_VERIFY"] = "0" };
        using PublishedCluster cluster = await PublishedCluster.StartAsync(3, variables);
        variables[KernelFault.Variable] = "1/8";
        cluster.Kill(cluster.Follower);
        cluster.Restart(cluster.Follower);
        await cluster.WaitUntilReadyAsync();
        string create = FindBlock("locks.md", "--cluster").Replace("30d", "1s");

        await RunAsync(cluster, $$"""
            echo "the secret" >key.txt
            setsid nohup {{create.TrimEnd()}} >nohup.out 2>&1 & command=$!
            until jobnode jobs --state completed | grep -q chain; do kill -0 $command; sleep 0.05; done
            kill -9 -- -$command
            jobnode pull --all >/dev/null
            """);
        cluster.Kill(cluster.Leader);
        string open = FindBlock("locks.md", "jobnode unlock");
        string output = await RunAsync(cluster, $$"""
            {{create}}
            {{Refused(create, "already exists")}}
            nohup {{open.TrimEnd()}} >nohup.out 2>&1 & command=$!
            until [ -s lock.json.place ]; do kill -0 $command; sleep 0.01; done
            kill -9 $command && ! wait $command || exit 1
            nohup {{open.TrimEnd()}} >nohup.out 2>&1
            {{Refused(open, "already exists")}}
            cat unlocked-key.txt
            """);

        Assert.EndsWith("\nthe secret\n", output);
        Assert.Empty(Directory.GetFiles($"{_directory}/jobnode"));
    }

    [Fact]
    public async Task A_local_lock_has_its_progress_to_itself_and_continues_after_a_kill()
    {
        string create = FindBlock("locks.md", "--for 1h").Replace("1h", "1s").TrimEnd();

        string output = await RunAsync($$"""
            echo "the secret" >key.txt && ln -s . link
            nohup {{create}} >nohup.out 2>&1 & command=$!
            trap 'kill -9 $command' EXIT
            until progress=$(grep -so "$PWD/jobnode/lock-[0-9a-f]*" nohup.out); do kill -0 $command; done
            kill -STOP $command
            {{Refused(create.Replace("lock.json", "link/lock.json"), "another command is using")}}
            trap - EXIT
            kill -9 $command && ! wait $command || exit 1
            jobnode lock key.txt --for 1h -o other.json 2>other.log & command=$!
            until grep -qs 'takes about' other.log; do kill -0 $command; sleep 0.01; done
            kill $command && ! wait $command || exit 1
            grep -q "from the beginning.*$progress" other.log
            rm "$(sed -n 's/.*saving progress in \(.*\) until.*/\1/p' other.log)"
            start=$(sed -n '4s/ .*//p' "$progress")
            nohup {{create}} >nohup.out 2>&1
            {{Refused(create, "already exists")}}
            grep -c "$start" lock.json
            """);

        Assert.Matches(@"(^|\n)1\n$", output);
        Assert.Empty(Directory.GetFiles($"{_directory}/jobnode"));
    }

    [Fact]
    public async Task The_proof_of_an_archive_grows_while_its_chain_runs_and_is_checked_without_a_node()
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(3);
        string start = FindBlock("elapsed-time.md", "sha512sum {}");
        string nightly = FindBlock("elapsed-time.md", "* * *").TrimEnd()
            .Replace("0 3 * * * cd /srv/archive", "cd .").Replace("/usr/local/bin/", "");
        await RunAsync(cluster, $"""
            mkdir disk && ln -s disk photos
            if bash -c '{start}'; then exit 1; fi
            echo sunset >photos/1.jpg && echo harbor >photos/2.jpg
            ln -s unmounted photos/2020
            {Refused(start, "photos/2020")}
            test ! -e archive.sums
            rm photos/2020
            nohup bash -c '{start}' >nohup.out 2>&1
            touch photos/3.jpg
            bash -c '{start}'
            mkdir changed && cp archive.proof changed && tac archive.sums >changed/archive.sums
            (cd changed; {Refused(nightly, "does not begin at archive.sums")})
            """);
        cluster.Kill(cluster.Leader);

        // Pausing the chain saves its progress, and keeps the check short.
        string output = await RunAsync(cluster, $"""
            until jobnode jobs --json | grep -Eq '"iterationsDone":[0-9][0-9]'; do sleep 0.05; done
            {nightly}
            jobnode pause --state pending
            until {Refused(nightly, "is paused")}; [ "$(wc -l <archive.proof)" -gt 2 ]; do sleep 0.1; done
            test "$(jobnode jobs --json | grep -o extend-from- | wc -l)" = 1
            export JOBNODE_NODE=127.0.0.1:{FreePorts.Take(1)[0]}
            {Refused(nightly, "127.0.0.1")}
            {FindBlock("elapsed-time.md", "jobnode verify")}
            python3 '{Repository.PathOf("examples/verify.py")}' archive.sums archive.proof
            jobnode verify archive.sums archive.proof --iterations 1e18 || echo "exit code $?"
            """);

        Assert.Matches(@"Right: SHA-512 applied (\d\d+) times (?s:.*) at 20 million (?s:.*) OK(?s:.*)is right, for \1 ", output);
        Assert.EndsWith("exit code 2\n", output);
    }

    [Fact]
    [SystemTest("age")]
    public async Task The_key_of_a_large_file_is_locked_only_if_it_decrypts_the_whole_file()
    {
        string block = FindBlock("locks.md", "age-keygen");
        string secondLine = block.Split('\n')[1];

        // Other tests create real locks, which takes seconds. Here a copy of the key stands in for locking and unlocking it.
        string output = await RunAsync($$"""
            jobnode() { cp "$2" unlocked-key.txt; }; export -f jobnode
            seq 50000 >photos.zip
            bash -c '{{block}}'
            mv photos.zip original
            {{FindBlock("locks.md", "age -d -i unlocked-key.txt")}}
            cmp original photos.zip
            rm unlocked-key.txt
            truncate -s 100000 photos.zip.age
            {{Refused(secondLine, "EOF")}}
            ls
            """);

        Assert.DoesNotContain("unlocked-key.txt", output);
    }

    /// <summary>Returns a script that fails unless the block fails with this message.</summary>
    private static string Refused(string block, string message) =>
        $"if bash -c '{block}' 2>refusal || ! grep -q '{message}' refusal; then cat refusal; exit 1; fi";

    private static string FindBlock(string page, string text) => Blocks()
        .Matches(File.ReadAllText(Repository.PathOf($"docs/{page}")))
        .Select(block => block.Groups["code"].Value)
        .First(code => code.Contains(text));

    [GeneratedRegex(@"^```sh\n(?<code>(.*\n)*?)```", RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Blocks();

    private Task<string> RunAsync(PublishedCluster cluster, string script) =>
        RunAsync($"export JOBNODE_NODE={string.Join(',', cluster.Urls.Select(url => url.Authority))}\n{script}");

    private Task<string> RunAsync(string script) => Shell.RunAsync($"""
        cd '{_directory}'
        mkdir -p bin && ln -sf '{Needs.Binary()}' bin/jobnode
        export PATH="$PWD/bin:$PATH" XDG_DATA_HOME="$PWD"
        {script}
        """);
}
