using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Runs <c>make chaos</c> for half a minute, and tests its simulated disk.</summary>
[SystemTest("gcc", "git", "ip", "python3")]
public sealed class ChaosTests(ITestOutputHelper output)
{
    /// <summary>Faults from every group whose rounds take at most about ten seconds.</summary>
    private const string ShortFaults =
        "kill-leader,kill-all,power-all,pause,cut,wipe,sync-error,bit-flip,bandwidth,late-delivery,clock";

    /// <summary>Modifies a file through each system call, and compares it with its shadow before and after each sync.</summary>
    private const string ChangeAndSync = """
        import ctypes, os
        libc = ctypes.CDLL("libc.so.6")  # resolves functions as .NET does for a DllImport
        text = ctypes.create_string_buffer(b"vector")
        vector = (ctypes.c_void_p * 2)(ctypes.addressof(text), 6)
        file = os.open("disk/file", os.O_RDWR | os.O_CREAT)

        def read():
            return os.pread(file, 1_000_000, 0)

        def read_shadow():
            shadow = f"synced/{os.fstat(file).st_ino}"
            return open(shadow, "rb").read() if os.path.exists(shadow) else b""

        changes = [
            lambda: os.pwrite(file, bytes(200_000), 0),
            lambda: os.pwrite(file, b"in place", 100_000),
            lambda: libc.pwritev64(file, vector, 1, ctypes.c_long(150_000)),
            lambda: (os.lseek(file, 5_000, 0), os.write(file, b"at the position")),
            lambda: os.ftruncate(file, 120_000),
            lambda: (os.ftruncate(file, 5_005), os.posix_fallocate(file, 0, 130_000)),
        ]
        for sync in os.fsync, os.fdatasync, libc.fsync, libc.fdatasync:
            for change in changes:
                before = read()
                change()
                assert read_shadow() == before != read()
                sync(file)
                assert read_shadow() == read()
        """;

    /// <summary>Fails one sync. Later syncs, even from another process, write only the pages dirtied since.</summary>
    private const string FailOneSync = """
        import errno, os, subprocess, sys
        file = os.open("disk/file", os.O_RDWR | os.O_CREAT)

        def read_shadow():
            return open(f"synced/{os.fstat(file).st_ino}", "rb").read()

        os.pwrite(file, b"a" * 8192, 0)
        os.fsync(file)
        os.pwrite(file, b"b" * 8192, 0)
        with open("control", "r+b") as control:
            control.seek(16)
            control.write((1).to_bytes(8, "little") + errno.ENOSPC.to_bytes(8, "little"))
        try:
            os.fsync(file)
            sys.exit("the sync did not fail")
        except OSError as error:
            assert error.errno == errno.ENOSPC
        os.fsync(file)
        subprocess.run([sys.executable, "-c", "import os; os.fsync(os.open('disk/file', os.O_RDWR))"], check=True)
        assert read_shadow() == b"a" * 8192
        os.pwrite(file, b"c", 4096)
        os.fsync(file)
        assert read_shadow() == b"a" * 4096 + b"c" + b"b" * 4095
        """;

    /// <summary>Hangs syncs, then writes as well. Nothing reaches the disk until it is healed.</summary>
    private const string HangAndHeal = """
        import mmap, os, threading
        file = os.open("disk/file", os.O_RDWR | os.O_CREAT)
        control = mmap.mmap(os.open("control", os.O_RDWR), 0)  # a write to it would hang, too
        for level, call in (1, lambda: os.fsync(file)), (2, lambda: os.pwrite(file, b"b", 0)):
            control[32] = level
            thread = threading.Thread(target=call, daemon=True)
            thread.start()
            thread.join(0.1)
            assert thread.is_alive() and os.pread(file, 1, 0) == b""
            control[32] = 0
            thread.join()
        assert os.pread(file, 1, 0) == b"b"
        """;

    [Fact]
    [BinaryTest]
    public async Task A_cluster_under_faults_and_load_loses_nothing_and_recovers()
    {
        Needs.NativeBinary();
        string obstacle = (await RunAsync("scripts/chaos.sh obstacle")).Output.Trim();
        Needs.That(obstacle.Length == 0, $"simulated hosts: {obstacle.TrimEnd('.')}");
        string harness = Path.Combine(AppContext.BaseDirectory, "jobnode-chaos.dll");
        (int exitCode, string text) = await RunAsync($"HARNESS='{harness}' SEED=7 FAULTS={ShortFaults} scripts/chaos.sh 30s");
        output.WriteLine(text);
        Assert.Equal(0, exitCode);
    }

    [Fact]
    public Task A_power_failure_can_lose_all_unsynced_data_and_nothing_else() => RunOnDiskAsync(ChangeAndSync);

    [Fact]
    public Task Data_of_a_failed_sync_is_lost_although_the_next_one_succeeds() => RunOnDiskAsync(FailOneSync);

    [Fact]
    public Task A_hung_disk_blocks_calls_until_it_is_healed() => RunOnDiskAsync(HangAndHeal);

    [Fact]
    public async Task An_upgrade_from_a_commit_that_is_not_in_the_clone_says_so()
    {
        (int exitCode, string text) = await RunAsync("FROM_BINARY= scripts/upgrade.sh no-such-commit 2>&1");
        Assert.Equal(1, exitCode);
        Assert.Contains("this clone has no commit 'no-such-commit'", text, StringComparison.Ordinal);
    }

    /// <summary>Runs a Python script on a simulated disk, with the shim preloaded as it is for nodes.</summary>
    private static async Task RunOnDiskAsync(string script)
    {
        using var dir = TempPath.CreateDirectory();
        await File.WriteAllTextAsync(Path.Join(dir, "test.py"), script);
        (int exitCode, string text) = await RunAsync($"""
            exec 2>&1
            gcc -shared -fPIC -o {dir}/shim.so src/JobNode.Chaos/shim.c && cd {dir} && mkdir disk synced &&
            truncate -s 4096 control && export CHAOS_DISK=disk CHAOS_SYNCED=synced CHAOS_CONTROL=control &&
            LD_PRELOAD=./shim.so python3 test.py
            """);
        Assert.True(exitCode == 0, text);
    }

    private static async Task<(int ExitCode, string Output)> RunAsync(string command)
    {
        Needs.Linux();
        Subprocess run = await Subprocess.TryAsync("bash", ["-c", command], Repository.PathOf("."));
        return (run.Code, run.Output + run.Errors);
    }
}
