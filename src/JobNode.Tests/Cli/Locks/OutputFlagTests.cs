using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Hashing.Chains;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Locks;

/// <summary>Tests where <c>lock</c>, <c>unlock</c> and <c>proof</c> write, with <c>--output</c> and without.</summary>
public sealed class OutputFlagTests : IDisposable
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public OutputFlagTests()
    {
        File.WriteAllText($"{_directory}/key", "the secret");
        File.WriteAllText(Progress, TestLocks.NearlyFinishedProgress());
        File.WriteAllText($"{_directory}/lock", TestLocks.CreateShortLock("the secret"u8).ToJson());
    }

    private string Output => $"{_directory}/out";

    private string Progress => $"{_directory}/progress";

    private string LockCommand => $"lock {_directory}/key --for 1s --progress-file {Progress} -o {Output}";

    private string UnlockCommand => $"unlock {_directory}/lock -o {Output}";

    private string Files => string.Join(' ', Directory.GetFiles(_directory).Select(Path.GetFileName).Order());

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_lock_replaces_an_empty_file_and_what_a_kill_has_left_but_no_lock()
    {
        await File.WriteAllTextAsync(Output, "");
        await File.WriteAllTextAsync($"{Output}.{Guid.NewGuid():N}.jobnode-output", "half a lock");
        await File.WriteAllTextAsync($"{Progress}.jobnode-busy", "");

        CliRun run = await CliRun.OfAsync(LockCommand);
        string written = await File.ReadAllTextAsync(Output);
        CliRun again = await CliRun.OfAsync(LockCommand);

        Assert.Equal((0, "", 1), (run.Code, run.Output, TimeLock.Parse(written).Chains));
        Assert.Contains("already exists", again.Errors);
        Assert.Equal((1, written, "key lock out"), (again.Code, await File.ReadAllTextAsync(Output), Files));
    }

    [Theory]
    [InlineData("key", "already exists")]
    [InlineData("lock", "already exists")]
    [InlineData("missing/out", "its directory is missing")]
    [InlineData("", "is a directory")]
    [InlineData("link", "is a directory, link")]
    [InlineData("LONG", "cannot write")]
    public async Task A_bad_destination_fails_before_any_work(string name, string error)
    {
        Needs.Unix();
        File.CreateSymbolicLink($"{_directory}/link", "nowhere");
        string path = $"{_directory}/{name.Replace("LONG", new string('a', 300))}";
        await using FakeNode node = await FakeNode.StartAsync(_ => "");

        foreach (string command in new[] { LockCommand, UnlockCommand, $"proof {FakeNode.NewId} -o {Output}" })
        {
            CliRun run = await node.RunAsync(command.Replace(Output, path));
            Assert.Equal(1, run.Code);
            Assert.Contains(error, run.Errors);
        }

        Assert.Empty(node.Calls);
        Assert.Equal(
            ("key link lock progress", TestLocks.NearlyFinishedProgress()), (Files, await File.ReadAllTextAsync(Progress)));
    }

    /// <summary>Such a directory cannot be synced, so a power failure could undo whatever is written there.</summary>
    [Fact]
    public async Task A_directory_that_cannot_be_read_is_refused_before_any_work()
    {
        Needs.FilePermissions();
        string box = Directory.CreateDirectory($"{_directory}/box").FullName;
        File.Copy($"{_directory}/lock", $"{box}/lock");
        await File.WriteAllTextAsync($"{box}/empty", "");
        File.SetUnixFileMode(box, UnixFileMode.UserWrite | UnixFileMode.UserExecute);

        CliRun[] runs =
        [
            await CliRun.OfAsync(UnlockCommand.Replace(Output, $"{box}/empty")),
            await CliRun.OfAsync($"unlock {box}/lock -o {Output}"),
            await CliRun.OfAsync(LockCommand.Replace(Progress, $"{box}/progress")),
        ];

        File.SetUnixFileMode(box, Private | UnixFileMode.UserExecute);
        Assert.All(runs, run => Assert.Equal((1, false), (run.Code, run.Errors.Contains("about"))));
    }

    [Fact]
    public async Task The_output_cannot_be_the_progress_file()
    {
        Assert.Equal(2, (await CliRun.OfAsync(LockCommand.Replace(Progress, $"{_directory}/./out"))).Code);
        Assert.Equal(2, (await CliRun.OfAsync(UnlockCommand.Replace(Output, $"{_directory}/lock.place"))).Code);
    }

    [Theory]
    [InlineData("the secret", "1s", 0, "was already written")]
    [InlineData("the Secret", "1s", 1, "another secret")]
    [InlineData("the secret", "9d", 1, "different --for")]
    public async Task A_repeat_deletes_the_progress_of_a_written_lock(string secret, string time, int code, string message)
    {
        await CliRun.OfAsync(LockCommand);
        string written = await File.ReadAllTextAsync(Output);
        await File.WriteAllTextAsync(Progress, TestLocks.NearlyFinishedProgress());
        await File.WriteAllTextAsync($"{Progress}.jobnode-printed-1-2", "");
        await File.WriteAllTextAsync($"{_directory}/key", secret);

        CliRun run = await CliRun.OfAsync(LockCommand.Replace("--for 1s", $"--for {time}"));

        Assert.Contains(message, run.Errors);
        Assert.Equal((code, written, "key lock out"), (run.Code, await File.ReadAllTextAsync(Output), Files));
    }

    [Theory]
    [InlineData("the secret", 0, "key lock out progress")]
    [InlineData("the Secret", 1, "key lock lock.place out progress")]
    public async Task A_repeat_deletes_the_progress_of_a_written_secret(string written, int code, string files)
    {
        var state = new UnlockState(TestLocks.CreateShortLock("the secret"u8));
        state.CompleteChain([Vectors.Compute(state.Remaining)]);
        await File.WriteAllTextAsync($"{_directory}/lock.place", $"{state}");
        await File.WriteAllTextAsync(Output, written);

        Assert.Equal((code, files), ((await CliRun.OfAsync(UnlockCommand)).Code, Files));
    }

    [Fact]
    public async Task Only_its_owner_can_read_a_secret_even_if_it_replaces_a_public_file()
    {
        Needs.Unix();
        await File.WriteAllTextAsync(Output, "");
        File.SetUnixFileMode(Output, Private | UnixFileMode.OtherRead);

        CliRun run = await CliRun.OfAsync(UnlockCommand);

        Assert.Equal((0, "", "key lock out progress"), (run.Code, run.Output, Files));
        Assert.Equal(("the secret", Private), (await File.ReadAllTextAsync(Output), File.GetUnixFileMode(Output)));
    }

    [Theory]
    [InlineData("")]
    [InlineData("-o -")]
    public async Task No_variable_takes_a_secret_away_from_standard_output(string flag)
    {
        CliRun run = await CliRun.OfAsync($"unlock {_directory}/lock {flag}", ("JOBNODE_OUTPUT", Output));

        Assert.Equal(("the secret", false), (run.Output, File.Exists(Output)));
        Assert.Contains("ignored unknown variables: JOBNODE_OUTPUT", run.Errors);
    }

    /// <summary>"1a 5b" has a digest of all a's at position 1, and one of all b's at 5.</summary>
    [Theory]
    [InlineData("1a 5b", "1a 5b", "")]
    [InlineData("1a 5b", "1a 4c 9d", "")]
    [InlineData("1a 5b", "1a 4c", "proves 5 iterations, and the job only 4")]
    [InlineData("1a 5b", "1c 9d", "another chain")]
    [InlineData("1a 5b", "1a 5c 9d", "contradicts")]
    [InlineData("1a 5x", "1a 9d", "not an intact proof")]
    [InlineData("1a 5b", "1a 9x", "no usable proof")]
    public async Task A_proof_replaces_only_one_of_the_same_chain_that_is_not_longer(string saved, string sent, string error)
    {
        static string ProofOf(string points) => "jobnode-proof 1 sha256\n"
            + string.Concat(points.Split(' ').Select(point => $"{point[0]} {new string(point[1], 64)}\n"));
        Needs.Unix();
        await File.WriteAllTextAsync(Output, ProofOf(saved));
        File.SetUnixFileMode(Output, Private);
        var job = new JobView(FakeNode.NewId, JobStates.Running, 9, 1, 0, null, 0, "", null, null);
        await using FakeNode node = await FakeNode.StartAsync(http => http.Request.Path == $"/jobs/{FakeNode.NewId}"
            ? JsonSerializer.Serialize(job, ApiJson.Default.JobView)
            : ProofOf(sent));

        CliRun run = await node.RunAsync($"proof {FakeNode.NewId} --partial -o {Output}");

        Assert.Contains(error, run.Errors);
        Assert.Equal(error == "" ? (0, ProofOf(sent)) : (1, ProofOf(saved)), (run.Code, await File.ReadAllTextAsync(Output)));
        Assert.Equal((Private, "key lock out progress"), (File.GetUnixFileMode(Output), Files));
    }

    [Fact]
    [SystemTest("script")]
    [BinaryTest]
    public async Task Only_a_terminal_gets_a_line_end_and_only_a_file_ends_the_progress()
    {
        string screen = await RunBinaryAsync("""
            script -qec '"$jobnode" unlock lock 2>/dev/null' /dev/null
            exec 2>/dev/null
            test -s jobnode/unlocked-*.place
            "$jobnode" unlock lock | cmp - key
            test -s jobnode/unlocked-*.place
            (rm deleted; "$jobnode" unlock lock) >deleted
            test -s jobnode/unlocked-*.place
            "$jobnode" unlock lock >out
            rmdir jobnode
            """);

        Assert.EndsWith("the secret\r\n", screen);
        Assert.Equal(("the secret", "key lock out progress"), (await File.ReadAllTextAsync(Output), Files));
    }

    /// <summary>Directories with the names of the finished progress make only the last save fail.</summary>
    [Fact]
    [SystemTest("script")]
    [BinaryTest]
    public async Task After_printing_on_a_terminal_unlock_waits_until_its_progress_is_saved()
    {
        string screen = await RunBinaryAsync("""
            "$jobnode" unlock lock >/dev/null 2>&1
            finished=$(echo jobnode/unlocked-*.place)
            rm "$finished"
            mkdir "$finished" "${finished#*/}"
            mkfifo errors
            (sed -n '/keep trying/q'; rmdir "$finished"; cat >/dev/null) <errors &
            script -qec '"$jobnode" unlock lock 2>errors' /dev/null
            test -f "$finished"
            """);

        Assert.Single(screen.Split("the secret")[1..]);
    }

    [Fact]
    [SystemTest("script")]
    [BinaryTest]
    public async Task A_lock_that_is_printed_on_a_terminal_is_also_saved_beside_its_progress()
    {
        string screen = await RunBinaryAsync("""script -qec '"$jobnode" lock key --for 1s --progress-file progress' /dev/null""");

        string copy = Assert.Single(Directory.GetFiles(_directory, "*.json"));
        Assert.Equal(TimeLock.Parse(screen).Sum, TimeLock.Parse(await File.ReadAllTextAsync(copy)).Sum);
        Assert.Contains(Path.GetFileName(copy), screen);
        Assert.Empty(Directory.GetFiles(_directory, "progress*"));
    }

    /// <summary>
    /// The finished progress has one more digit than the initial one, and the lock is longer, so the size limit fails only the
    /// end.
    /// </summary>
    [Theory]
    [SystemTest("script", "prlimit")]
    [BinaryTest]
    [InlineData("")]
    [InlineData("-o out.json")]
    public async Task After_printing_on_a_terminal_lock_waits_until_it_can_write_a_file(string output)
    {
        Needs.NativeBinary();
        byte[] secret = new byte[500];
        await File.WriteAllBytesAsync($"{_directory}/key", secret);
        await File.WriteAllTextAsync(
            Progress, $"{SecretTie.Create(secret, salt: default)}{TestLocks.NearlyFinishedProgress(seconds: 5)}");

        string screen = await RunBinaryAsync($"""
            set -o pipefail
            trap '' XFSZ
            lock='"$jobnode" lock key --for 5s --progress-file progress {output}'
            script -qec "echo \$\$ >pid; exec prlimit --fsize=$(wc -c <progress): $lock" /dev/null | while read -r line; do
                echo "$line"
                [[ $line != *leave* ]] || prlimit --pid "$(cat pid)" --fsize=unlimited:
            done
            """);

        string saved = await File.ReadAllTextAsync(Assert.Single(Directory.GetFiles(_directory, "*.json")));
        Assert.Single(screen.Split("\"sealed\"")[1..]);
        Assert.Equal(TimeLock.Parse(screen).Sum, TimeLock.Parse(saved).Sum);
    }

    [Fact]
    [BinaryTest]
    public async Task Lock_does_not_wait_once_a_file_behind_standard_error_has_the_lock()
    {
        Needs.Linux();

        string code = await RunBinaryAsync("\"$jobnode\" lock key --for 1s >/dev/full 2>out || echo $?");

        Assert.Equal("1", code.Trim());
        Assert.Contains("\"sealed\"", await File.ReadAllTextAsync(Output));
    }

    /// <summary>A full pipe behind standard error blocks the command at its first notice, until the rename is done.</summary>
    [Fact]
    [BinaryTest]
    public async Task A_relative_progress_file_is_deleted_even_if_the_working_directory_is_renamed()
    {
        Needs.Linux();

        string files = await RunBinaryAsync("""
            mkfifo errors && exec 3<>errors
            dd if=/dev/zero of=errors oflag=nonblock bs=4096 2>/dev/null || true
            mkdir old && cd old
            "$jobnode" lock ../key --for 1s --progress-file p >made 2>&3 & command=$!
            until [ -s p ]; do kill -0 $command; sleep 0.01; done
            mv ../old ../new
            dd bs=1M count=1 of=/dev/null <&3 2>/dev/null
            wait $command
            ls
            """);

        // .NET deletes the empty lock file by its old path.
        Assert.Equal("made\np.jobnode-busy", files.Trim());
    }

    [Theory]
    [BinaryTest]
    [InlineData("nohup: ignoring input\n", ">out 2>&1", false)]
    [InlineData("/usr/bin/nohup: Eingabe wird ignoriert\n", ">>out 2>&1", false)]
    [InlineData("nohup: ignoring input\nan earlier secret", ">>out 2>&1", true)]
    [InlineData("started with nohup: today\n", ">out 2>&1", true)]
    [InlineData("nohup: a note\n", ">out 2>errors", true)]
    public async Task Only_nohups_own_notice_is_removed_before_a_secret(string before, string redirection, bool stays)
    {
        Needs.Linux();

        await RunBinaryAsync($"(printf '{before}'; \"$jobnode\" unlock lock) {redirection}");

        Assert.Equal(stays ? $"{before}the secret" : "the secret", await File.ReadAllTextAsync(Output));
    }

    [Fact]
    [SystemTest("strace")]
    [BinaryTest]
    public async Task A_file_behind_both_streams_is_synced_first_and_gets_errors_but_no_notices()
    {
        string calls = await RunBinaryAsync("""
            export JOBNODE_UNKNOWN=1
            strace -f -y -o calls -e trace=fsync,/unlink "$jobnode" lock key --for 1s --progress-file progress >out 2>&1
            "$jobnode" unlock lock >opened 2>&1
            cmp key opened
            "$jobnode" unlock key >error 2>&1 || grep -q 'not a lock' error
            "$jobnode" unlock lock -o error 2>error || grep -q 'messages are redirected' error
            strace -f -o /dev/null -P "$PWD/error" -e inject=fsync:error=EIO "$jobnode" unlock lock >error 2>&1 || true
            grep -q 'the work is kept' error
            cat calls
            """);

        Assert.StartsWith("{", await File.ReadAllTextAsync(Output));
        Assert.Matches(@"fsync\(1<(?s:.*)unlink.*/progress""", calls);
    }

    private Task<string> RunBinaryAsync(string script) =>
        Shell.RunAsync($"cd '{_directory}'; export XDG_DATA_HOME=$PWD jobnode='{Needs.Binary()}'\n{script}");
}
