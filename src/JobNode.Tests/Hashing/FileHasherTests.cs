using System.Collections.Concurrent;
using System.IO.Pipes;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Threading.Channels;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Tests.Support;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Hashing;

public sealed partial class FileHasherTests : IDisposable
{
    private const string Endless = "/dev/zero";

    /// <summary>The width and the thread of the latest calls of the kernels in <see cref="RecordingPlan"/>.</summary>
    private static readonly ConcurrentQueue<(int Lanes, int Thread)> s_calls = [];

    private readonly TempPath _directory = TempPath.CreateDirectory();
    private readonly CancellationTokenSource _stop = new(TimeSpan.FromMinutes(1));
    private readonly ConcurrentQueue<SafeFileHandle> _opened = [];

    public void Dispose()
    {
        _stop.Cancel();
        SpinWait.SpinUntil(() => _opened.All(file => file.IsClosed), TimeSpan.FromSeconds(10));
        _stop.Dispose();
        _directory.Dispose();
    }

    [Theory]
    [Seeds(24, quick: 4, First = 0)]
    public async Task Random_lists_match_the_platform_and_a_failure_affects_only_its_file(int seed)
    {
        var random = new Random(seed);
        HashFunction function = HashFunction.All[seed % 2];
        MessageKernel[] kernels = [.. function.FindPaths([]).SelectMany(path => path.MessageKernels)];
        byte[]?[] contents = [.. Enumerable.Range(0, random.Next(4) == 0 ? random.Next(4) : random.Next(150)).Select(_ =>
            random.Next(10) switch
            {
                0 => null,
                1 => Bytes(random, random.Next(600_000)),
                2 or 3 => Bytes(random, (16_384 << random.Next(3)) + random.Next(-20, 3)),
                _ => Bytes(random, random.Next(300)),
            })];
        string[] paths = [.. contents.Select((content, i) => content is null ? $"{_directory}/missing" : Write(i, content))];
        var hasher = new FileHasher(function, paths.Length, index => Open(paths[index]), index => index % 11 == seed)
        {
            Threads = random.Next(1, 6),
            Plan = seed % 3 == 0 ? null : new([kernels[random.Next(kernels.Length)]]),
        };

        List<HashedFile> results = await hasher.Start(_stop.Token).ReadAllAsync().ToListAsync();

        Assert.Equal(
            contents.Select((content, i) => $"{i} {(content is null ? "failed" : Expected(function, content))}"),
            results.OrderBy(file => file.Index)
                .Select(file => $"{file.Index} {(file.Error is null ? Actual(function, file) : "failed")}"));
        Assert.Equal(contents.Sum(content => content?.Length ?? 0), hasher.BytesRead);
        Assert.All(_opened, file => Assert.True(file.IsClosed));
    }

    [Theory]
    [InlineData("sha512")]
    [InlineData("sha256")]
    public async Task Every_length_is_padded_correctly(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        byte[] bytes = Bytes(new Random(1), 300);
        var hasher = new FileHasher(function, bytes.Length, length => Open(Write(length, bytes[..length])));

        List<HashedFile> results = await hasher.Start(_stop.Token).ReadAllAsync().ToListAsync();

        Assert.Equal(bytes.Length, results.Count);
        Assert.All(results, file => Assert.Equal(Expected(function, bytes[..file.Index]), Actual(function, file)));
    }

    [Fact]
    public async Task A_file_is_read_to_its_end_whatever_size_it_reports_and_a_read_error_is_named()
    {
        Needs.Linux();
        string[] paths = ["/proc/version", "/proc/self/mem"];
        var hasher = new FileHasher(HashFunction.Sha512, paths.Length, index => Open(paths[index]));

        HashedFile[] results = await hasher.Start(_stop.Token).ReadAllAsync().OrderBy(file => file.Index).ToArrayAsync();

        Assert.Equal(Expected(HashFunction.Sha512, File.ReadAllBytes(paths[0])), Actual(HashFunction.Sha512, results[0]));
        Assert.Equal("Input/output error", results[1].Error);
    }

    [Fact]
    public async Task A_short_read_does_not_end_a_regular_file()
    {
        Needs.Linux();

        // Each read of this file returns at most a page.
        var hasher = new FileHasher(HashFunction.Sha512, 1, _ => Open("/proc/self/smaps"));

        HashedFile file = await hasher.Start(_stop.Token).ReadAsync();

        Assert.InRange(file.Length, 2 * Environment.SystemPageSize, long.MaxValue);
    }

    [Fact]
    public async Task An_endless_file_does_not_delay_the_others_even_with_one_thread_and_one_lane()
    {
        Needs.Unix();
        string small = Write(0, [1]);
        var hasher = new FileHasher(HashFunction.Sha512, 101, index => Open(index == 0 ? Endless : small))
        {
            Threads = 1,
            Plan = new([HashFunction.Sha512.Stream]),
        };

        HashedFile[] results = await hasher.Start(_stop.Token).ReadAllAsync().Take(100).ToArrayAsync();

        Assert.Equal(Enumerable.Range(1, 100), results.Select(file => file.Index).Order());
    }

    [Fact]
    public async Task A_reader_that_rests_while_the_consumer_is_behind_takes_files_again_once_that_has_caught_up()
    {
        const int Backlog = 3_000;
        string empty = Write(0, []);
        bool isBehind = false;
        using var resumed = new ManualResetEventSlim();
        var hasher = new FileHasher(HashFunction.Sha512, Backlog + 100, index =>
        {
            // One reader stops here until the other has passed it.
            if (index == Backlog)
            {
                Volatile.Write(ref isBehind, true);
                resumed.Wait(_stop.Token);
            }
            else if (index > Backlog)
            {
                resumed.Set();
            }

            return Open(empty);
        })
        { Threads = 2 };
        ChannelReader<HashedFile> results = hasher.Start(_stop.Token);
        await Wait.UntilAsync(() => Volatile.Read(ref isBehind), "there is a backlog");

        HashedFile[] all = await results.ReadAllAsync().ToArrayAsync();

        Assert.Equal(Enumerable.Range(0, Backlog + 100), all.Select(file => file.Index).Order());
    }

    [Fact]
    public async Task The_last_files_spread_over_the_threads_and_leave_the_wide_kernel()
    {
        Needs.Unix();
        string small = Write(0, new byte[1000]);
        var hasher = new FileHasher(HashFunction.Sha512, 50, index => Open(index < 3 ? Endless : small))
        {
            Threads = 3,
            Plan = RecordingPlan(),
        };

        await hasher.Start(_stop.Token).ReadAllAsync().Take(47).ToArrayAsync();

        await Wait.UntilAsync(
            () =>
            {
                int[] lanes = [.. s_calls.Distinct().Select(call => call.Lanes)];
                s_calls.Clear();
                return lanes is [1, 1, 1];
            },
            "each thread hashes one file");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_silent_pipe_delays_no_other_file(bool isNonBlocking)
    {
        Needs.Linux();
        using var pipe = new AnonymousPipeServerStream(PipeDirection.Out);
        nint readEnd = pipe.ClientSafePipeHandle.DangerousGetHandle();
        Assert.Equal(0, SetFlags((int)readEnd, command: 4, isNonBlocking ? 0x800 : 0));
        string small = Write(0, [1]);
        ChannelReader<HashedFile> results = new FileHasher(
            HashFunction.Sha256, 21, index => index == 0 ? new(readEnd, ownsHandle: false) : Open(small), index => index == 0)
        { Threads = 1 }.Start(_stop.Token);

        Assert.DoesNotContain(await results.ReadAllAsync().Take(20).ToArrayAsync(), file => file.Index == 0);
        byte[] content = Bytes(new Random(2), 200_000);
        Array.ForEach([.. content.Chunk(777)], chunk => pipe.Write(chunk));
        pipe.SafePipeHandle.Dispose();

        Assert.Equal(Expected(HashFunction.Sha256, content), Actual(HashFunction.Sha256, await results.ReadAsync()));
    }

    [Fact]
    public async Task Only_the_first_pipes_are_opened_and_cancellation_does_not_wait_for_them()
    {
        var never = new TaskCompletionSource<SafeFileHandle>();
        ConcurrentQueue<int> started = [];
        SafeFileHandle Hang(int index)
        {
            started.Enqueue(index);
            return never.Task.Result;
        }

        ChannelReader<HashedFile> results = new FileHasher(HashFunction.Sha512, 100, Hang, _ => true).Start(_stop.Token);
        await Wait.UntilAsync(() => started.Count >= FileHasher.MaxPipes, "the first pipes are being opened");

        await _stop.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await results.WaitToReadAsync());
        Assert.Equal(Enumerable.Range(0, FileHasher.MaxPipes), started.Order());
        never.SetCanceled();
    }

    [Fact]
    public async Task An_unexpected_exception_fails_the_channel_and_closes_the_files()
    {
        Needs.Unix();
        var hasher = new FileHasher(HashFunction.Sha512, 3, index => index < 2 ? Open(Endless) : throw new FormatException());

        await Assert.ThrowsAsync<FormatException>(async () => await hasher.Start(_stop.Token).WaitToReadAsync());

        Assert.True(SpinWait.SpinUntil(() => _opened.All(file => file.IsClosed), TimeSpan.FromSeconds(30)));
    }

    private static unsafe LanePlan<MessageKernel> RecordingPlan()
    {
        delegate* unmanaged<ulong*, ulong*, ulong*, ulong**, ulong, void> narrow = &RecordNarrow, wide = &RecordWide;
        return new(
        [
            new(HashFunction.Sha512, 1, 1, (nint)narrow) { SecondsPerStep = 1 },
            new(HashFunction.Sha512, 8, 8, (nint)wide) { SecondsPerStep = 1.5 },
        ]);
    }

    [UnmanagedCallersOnly]
    private static unsafe void RecordNarrow(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        s_calls.Enqueue((1, Environment.CurrentManagedThreadId));

    [UnmanagedCallersOnly]
    private static unsafe void RecordWide(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        s_calls.Enqueue((8, Environment.CurrentManagedThreadId));

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int SetFlags(int file, int command, int flags);

    private static byte[] Bytes(Random random, int length)
    {
        byte[] bytes = new byte[length];
        random.NextBytes(bytes);
        return bytes;
    }

    private static string Expected(HashFunction function, byte[] content) =>
        $"{content.Length} "
        + Convert.ToHexStringLower(function == HashFunction.Sha512 ? SHA512.HashData(content) : SHA256.HashData(content));

    private static string Actual(HashFunction function, HashedFile file) => $"{file.Length} {function.Format(file.Digest)}";

    private string Write(int name, byte[] content)
    {
        File.WriteAllBytes($"{_directory}/{name}", content);
        return $"{_directory}/{name}";
    }

    private SafeFileHandle Open(string path)
    {
        SafeFileHandle file = File.OpenHandle(path);
        _opened.Enqueue(file);
        return file;
    }
}
