using System.Text;
using JobNode.Cli.Chains;
using JobNode.Cli.Locks;
using JobNode.Hashing.Chains;
using JobNode.Storage;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Locks;

/// <summary>Tests that <c>lock</c> and <c>unlock</c> keep their work until its result is safe.</summary>
public sealed class FinishedWorkTests : IDisposable
{
    private const string Secret = "plum-tree-4711";

    /// <summary>The simulated disk knows its files by their paths, and <c>-o</c> resolves any links in those.</summary>
    private readonly TempPath _directory = TempPath.CreateDirectory(SymbolicLinks.Resolve);
    private readonly TimeLock _lock = TestLocks.CreateShortLock(Encoding.ASCII.GetBytes(Secret));
    private readonly ManualClock _clock = new();

    /// <summary>A part of the names of the files that the disk of <see cref="FillDiskDuringWork"/> has no room for.</summary>
    private string? _unwritable = "";

    public FinishedWorkTests()
    {
        File.WriteAllText($"{_directory}/key", Secret);
        File.WriteAllText(Progress, TestLocks.NearlyFinishedProgress());
        File.WriteAllText(Locked, _lock.ToJson());
    }

    private string Locked => $"{_directory}/lock";

    private string Output => $"{_directory}/out";

    private string Progress => $"{_directory}/progress";

    private string UserData => $"{_directory}/data";

    private string Finished => Path.Join(UserData, "jobnode", Path.GetFileName(BesideLock));

    private string BesideLock => Path.Join(_directory, $"unlocked-{_lock.Sum[..16]}.place");

    private string[] LockCommand => ["lock", $"{_directory}/key", "--for", "1s", "--progress-file", Progress, "-o", Output];

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_printed_secret_leaves_private_progress_that_blocks_no_other_lock_and_goes_once_a_file_has_the_secret()
    {
        Needs.Unix();
        CliRun printed = await UnlockAsync(Locked);
        Assert.Equal((0, Secret), (printed.Code, printed.Output));
        Assert.Contains($"rm {Finished}", printed.Errors);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Finished));
        Assert.Equal([Finished], ListProgress());

        File.Move(Locked, $"{_directory}/renamed");
        await File.WriteAllTextAsync(Locked, TestLocks.CreateShortLock("other"u8).ToJson());
        Assert.Equal("other", (await UnlockAsync(Locked)).Output);

        await File.WriteAllTextAsync($"{_directory}/renamed.place", "the work on another lock");
        CliRun saved = await UnlockAsync($"{_directory}/renamed", "-o", Output);
        Assert.Contains("resuming at 100", saved.Errors);
        Assert.Equal((0, Secret, false), (saved.Code, await File.ReadAllTextAsync(Output), File.Exists(Finished)));
        Assert.Equal("the work on another lock", await File.ReadAllTextAsync($"{_directory}/renamed.place"));
    }

    [Fact]
    public async Task Finished_work_stays_beside_the_lock_only_while_the_data_directory_cannot_be_written()
    {
        await File.WriteAllTextAsync(UserData, "in the way");
        CliRun first = await UnlockAsync(Locked);
        Assert.Equal((0, Secret), (first.Code, first.Output));
        Assert.Contains("Do not share its folder", first.Errors);
        Assert.Equal([BesideLock], ListProgress());

        File.Delete(UserData);
        CliRun second = await UnlockAsync(Locked);
        Assert.Contains($"resuming at 100.0%, from {BesideLock}", second.Errors);
        Assert.DoesNotContain("Do not share", second.Errors);
        Assert.Equal([Finished], ListProgress());
    }

    [Fact]
    public async Task Unfinished_work_that_a_kill_has_left_goes_with_the_finished_work()
    {
        await UnlockAsync(Locked);
        await File.WriteAllTextAsync($"{Locked}.place", $"{new UnlockState(_lock)}");

        Assert.Equal(0, (await UnlockAsync(Locked, "-o", Output)).Code);

        Assert.Empty(ListProgress());
    }

    [Theory]
    [InlineData(null, 0)]
    [InlineData(".place", 0)]
    [InlineData("out", 1)]
    public async Task Unlock_waits_until_it_can_write_the_secret_or_the_progress(string? staysUnwritable, int code)
    {
        using SimulatedDisk disk = FillDiskDuringWork();
        Task<CliRun> running = UnlockAsync(Locked, "-o", Output);

        await _clock.FireAsync(UnsavedResult.RetryInterval);
        await MakeRoomAsync(staysUnwritable);

        CliRun run = await running;
        Assert.Matches("(?s)keep trying.*is saved now", run.Errors);
        Assert.DoesNotContain(Secret, run.Errors);
        Assert.Equal((code, code == 0), (run.Code, File.Exists(Output)));
        Assert.Equal(code == 0 ? [] : [Finished, $"{Locked}.place"], ListProgress());
    }

    [Fact]
    public async Task A_failed_output_file_leaves_progress_beside_the_lock_in_case_the_home_directory_does_not_last()
    {
        _unwritable = "out";
        using SimulatedDisk disk = FillDiskDuringWork();

        CliRun failed = await UnlockAsync(Locked, "-o", Output);

        Assert.Contains("progress beside the lock", failed.Errors);
        Assert.Equal((1, true), (failed.Code, File.Exists($"{Locked}.place")));
        Assert.Equal(Secret, (await UnlockAsync(Locked)).Output);
        Assert.Equal([Finished], ListProgress());
    }

    [Fact]
    public async Task Unlock_never_retries_standard_output()
    {
        using SimulatedDisk disk = FillDiskDuringWork();
        await using var output = new FullWriter();
        Task<int> running = CliRun.WithStreamsAsync(_clock, ["unlock", Locked], output, TextWriter.Null, UserData);

        await MakeRoomAsync();

        Assert.Equal((1, 1, true), (await running, output.Attempts, File.Exists(Finished)));
    }

    [Fact]
    public async Task A_pipe_gets_the_secret_and_its_end_even_if_the_finished_progress_cannot_be_saved()
    {
        using SimulatedDisk disk = FillDiskDuringWork();

        CliRun run = await UnlockAsync(Locked);

        Assert.Contains("could not be saved", run.Errors);
        Assert.Equal((0, Secret, true), (run.Code, run.Output, File.Exists($"{Locked}.place")));
    }

    [Fact]
    public async Task A_lock_that_cannot_be_written_is_printed_on_standard_error()
    {
        _unwritable = "out";
        using SimulatedDisk disk = FillDiskDuringWork();

        CliRun run = await CliRun.OfAsync(_clock, LockCommand);

        Assert.Contains("resuming at 99", run.Errors);
        Assert.DoesNotContain(Secret, run.Errors);
        Assert.Equal((1, 1, true), (run.Code, TimeLock.Parse(run.Errors).Chains, File.Exists(Progress)));
    }

    [Fact]
    public async Task The_progress_of_a_printed_lock_resumes_only_for_the_same_secret()
    {
        TimeLock printed = await PrintLockAsync();

        await File.WriteAllTextAsync($"{_directory}/key", "another secret");
        CliRun refused = await CliRun.OfAsync(LockCommand);
        Assert.Contains($"rm {Progress}", refused.Errors);
        Assert.Equal((1, false), (refused.Code, File.Exists(Output)));

        await File.WriteAllTextAsync($"{_directory}/key", Secret);
        Assert.Equal(0, (await CliRun.OfAsync(LockCommand)).Code);
        Assert.Equal(printed.Sum, TimeLock.Parse(await File.ReadAllTextAsync(Output)).Sum);
        Assert.Empty(Directory.GetFiles(_directory, "progress*"));
    }

    [Fact]
    public async Task Finished_progress_that_only_another_user_can_read_is_left_alone()
    {
        Needs.FilePermissions();
        await File.WriteAllTextAsync(UserData, "in the way");
        await File.WriteAllTextAsync(BesideLock, "theirs");
        File.SetUnixFileMode(BesideLock, UnixFileMode.None);

        CliRun run = await UnlockAsync(Locked);

        Assert.Contains($"rm {Locked}.place", run.Errors);
        Assert.Equal((0, Secret, UnixFileMode.None), (run.Code, run.Output, File.GetUnixFileMode(BesideLock)));
    }

    [Fact]
    public async Task Lock_waits_for_room_if_standard_error_is_full_too()
    {
        using SimulatedDisk disk = FillDiskDuringWork();
        await using var errors = new FullWriter();
        Task<int> running = CliRun.WithStreamsAsync(_clock, LockCommand, TextWriter.Null, errors);

        await MakeRoomAsync(staysUnwritable: "out");

        Assert.Equal(1, await running);
        Assert.Equal(0UL, TestLocks.ReadProgress(Progress).Pieces[0].Left);
    }

    /// <summary>The reader of standard error may be <c>tee</c>, with its log on the same full disk.</summary>
    [Fact]
    public async Task After_printing_to_a_pipe_lock_says_why_it_waits_and_writes_its_output_once_there_is_room()
    {
        using SimulatedDisk disk = FillDiskDuringWork();
        Task<CliRun> running = CliRun.OfAsync(_clock, LockCommand);

        await MakeRoomAsync();

        CliRun run = await running;
        Assert.Matches("printed above.*No space left.*it opens the lock.*keep trying", run.Errors);
        Assert.Equal((0, true, false), (run.Code, File.Exists(Output), File.Exists(Progress)));
    }

    [Fact]
    public async Task Advice_to_go_elsewhere_names_the_saved_work()
    {
        await File.WriteAllTextAsync(Output, "in the way");
        await File.WriteAllTextAsync($"{Locked}.place", $"{new UnlockState(_lock)}");
        Directory.CreateDirectory($"{Locked}.place{ProgressFile.TempSuffix}");

        Assert.Contains($"--progress-file {Progress}", (await CliRun.OfAsync(LockCommand)).Errors);
        Assert.Contains($"Move {Locked}.place there", (await UnlockAsync(Locked)).Errors);
    }

    private Task<CliRun> UnlockAsync(params string[] words) =>
        CliRun.OfAsync(_clock, ["unlock", .. words], (CliRun.UserDataVariable, UserData));

    private string[] ListProgress() =>
        [.. Directory.GetFiles(_directory, "*.place*", SearchOption.AllDirectories).Order(StringComparer.Ordinal)];

    private async Task<TimeLock> PrintLockAsync()
    {
        _unwritable = "out";
        using SimulatedDisk disk = FillDiskDuringWork();
        return TimeLock.Parse((await CliRun.OfAsync(_clock, LockCommand)).Errors);
    }

    /// <summary>Mounts a disk that is full once a command has saved its initial progress.</summary>
    private SimulatedDisk FillDiskDuringWork()
    {
        bool hasBegun = false;
        return new SimulatedDisk(_directory) { OnSync = FailIfFull };

        void FailIfFull(SyncRequest sync)
        {
            if (hasBegun && sync.Kind == SyncKind.File && _unwritable is { } part && Path.GetFileName(sync.Path).Contains(part))
            {
                throw new IOException("No space left on device");
            }

            hasBegun |= sync.Path.EndsWith(ProgressFile.TempSuffix, StringComparison.Ordinal);
        }
    }

    private async Task MakeRoomAsync(string? staysUnwritable = null)
    {
        await _clock.WaitForTimerAsync(UnsavedResult.RetryInterval);
        _unwritable = staysUnwritable;
        _clock.Advance(UnsavedResult.RetryInterval);
    }

    /// <summary>A standard stream on a full disk: writing a result fails, and messages are lost silently.</summary>
    private sealed class FullWriter : TextWriter
    {
        public int Attempts { get; private set; }

        public override Encoding Encoding => Encoding.UTF8;

        public override void Write(string? value)
        {
            if (value?.StartsWith("jobnode: ", StringComparison.Ordinal) == false && !string.IsNullOrWhiteSpace(value))
            {
                Attempts++;
                throw new IOException("No space left on device");
            }
        }
    }
}
