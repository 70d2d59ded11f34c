using System.Buffers;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed unsafe class MessageLanesTests
{
    /// <summary>The blocks that the counting kernel has absorbed on this thread, summed over its lanes.</summary>
    [ThreadStatic]
    private static long t_blocksInLanes;

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 6 * HashFunction.All.Count)];

    /// <summary>The quick suite has the first seed of each function.</summary>
    public static IEnumerable<TheoryDataRow<int>> UploadSeeds =>
        Seeds.Select(row => row.Data % 6 == 1 ? row : row.InSystemSuite());

    [Theory]
    [MemberData(nameof(Seeds))]
    public void Short_messages_of_mixed_lengths_have_the_right_digests(int seed)
    {
        const int MaxBytes = 400;
        var random = new Random(seed);
        HashFunction function = HashFunction.All[(seed - 1) / 6];
        MessageKernel[] kernels = [.. function.FindPaths([]).SelectMany(path => path.MessageKernels)];
        byte[][] messages = [.. Enumerable.Range(0, MaxBytes + 1).Select(RandomNumberGenerator.GetBytes)];
        random.Shuffle(messages);
        var digests = new Digest512[messages.Length];

        new LanePlan<MessageKernel>([kernels[seed % kernels.Length]]).HashEach<byte[]>(
            messages, MaxBytes, (message, buffer) => message.AsSpan().TryCopyTo(buffer) ? message.Length : -1, digests);

        Assert.Equal(
            messages.Select(message => Convert.ToHexStringLower(TestChain.Iterate(function.Name, message, 1))),
            digests.Select(function.Format));
    }

    [Theory]
    [MemberData(nameof(UploadSeeds))]
    public void Uploads_of_any_length_and_chunking_have_the_right_digest_while_others_are_aborted(int seed)
    {
        var random = new Random(seed);
        MessageKernel[] KernelsOf(HashFunction function) => [.. function.FindPaths([]).SelectMany(path => path.MessageKernels)];
        var pool = new ManualQueue(threads: random.Next(1, 4));
        var lanes = new MessageLanes(function => new([KernelsOf(function)[seed % KernelsOf(function).Length]]), pool);
        HashFunction function = HashFunction.All[(seed - 1) / 6];
        List<Upload> uploads = [.. Enumerable.Range(0, 40).Select(_ => new Upload(random, function))];
        int finished = 0;
        while (uploads.Count > 0)
        {
            Upload upload = uploads[random.Next(uploads.Count)];
            pool.HasOtherWork = random.Next(2) == 0;
            if (!upload.Message.IsCompleted)
            {
                Assert.True(pool.RunNext(), "bytes are waiting, but no turn is queued");
            }
            else if (upload.Sent == upload.Bytes.Length)
            {
                byte[] expected = TestChain.Iterate(function.Name, upload.Bytes, 1);
                Assert.Equal(expected, upload.Finish()[..function.DigestBytes]);
                uploads.Remove(upload);
                finished++;
            }
            else
            {
                upload.SendMore(lanes, random);
                if (random.Next(30) == 0)
                {
                    uploads.Remove(upload);
                }
            }
        }

        Assert.InRange(finished, 20, 40);
    }

    [Fact]
    public void Concurrent_SHA256_uploads_share_their_own_lanes()
    {
        MessageKernel eight = PortableKernels.Messages(HashFunction.Sha256, 8, &CountSha256);
        var pool = new ManualQueue(threads: 1);
        var lanes = new MessageLanes(function => new([function == eight.Function ? eight : function.Stream]), pool);
        byte[] bytes = new byte[64_000];
        Task<BodyHasher>[] messages =
            [.. Enumerable.Range(0, 8).Select(_ => lanes.AppendAsync(new(eight.Function), new(bytes), false).AsTask())];
        t_blocksInLanes = 0;

        Assert.True(pool.RunNext());

        Assert.Equal(8 * 1000, t_blocksInLanes);
        Assert.All(messages, message => Assert.Equal(SHA256.HashData(bytes), message.Result.Finish().Bytes[..32].ToArray()));
    }

    [Fact]
    public void A_lone_upload_is_hashed_at_once_on_the_callers_thread()
    {
        var pool = new ManualQueue(threads: 2);
        Task<BodyHasher> message = Append(CreateLanes(pool), new byte[100_000], mayBlock: true);
        Assert.True(message.IsCompletedSuccessfully);
        Assert.False(pool.RunNext());
        Assert.Equal(0, t_blocksInLanes);
    }

    [Fact]
    public void Uploads_that_arrive_while_the_pool_is_busy_share_the_lanes_and_finish_in_order()
    {
        const int Blocks = 800;
        var pool = new ManualQueue(threads: 1) { HasOtherWork = true };
        MessageLanes lanes = CreateLanes(pool);
        Task<BodyHasher>[] messages =
            [.. Enumerable.Range(0, 12).Select(_ => Append(lanes, new byte[Blocks * 128], mayBlock: true))];
        while (pool.RunNext())
        {
            bool[] areDone = [.. messages.Select(message => message.IsCompleted)];
            Assert.Equal(areDone.OrderDescending(), areDone);
        }

        Assert.All(messages, message => Assert.True(message.IsCompletedSuccessfully));
        Assert.Equal(12 * Blocks, t_blocksInLanes);
    }

    [Fact]
    public void Uploads_do_not_pile_up_while_the_pool_only_receives()
    {
        MessageLanes lanes = CreateLanes(new ManualQueue(threads: 2) { HasOtherWork = true });
        Task<BodyHasher>[] messages = [.. Enumerable.Range(0, 500).Select(_ => Append(lanes, new byte[50_000], mayBlock: true))];
        Assert.InRange(messages.Count(message => !message.IsCompleted), 1, 24);
    }

    [Fact]
    public void A_small_upload_does_not_wait_for_the_end_of_large_ones()
    {
        var pool = new ManualQueue(threads: 1) { HasOtherWork = true };
        MessageLanes lanes = CreateLanes(pool);
        Task<BodyHasher> large = Append(lanes, new byte[1 << 20], mayBlock: true);
        pool.RunNext();
        Task<BodyHasher> small = Append(lanes, new byte[16_000], mayBlock: true);
        while (!small.IsCompleted)
        {
            Assert.True(pool.RunNext());
        }

        Assert.False(large.IsCompleted);
    }

    private static Task<BodyHasher> Append(MessageLanes lanes, byte[] bytes, bool mayBlock) =>
        lanes.AppendAsync(new(HashFunction.Sha512), new(bytes), mayBlock).AsTask();

    private static MessageLanes CreateLanes(WorkQueue pool)
    {
        t_blocksInLanes = 0;
        MessageKernel one = PortableKernels.OneMessage();
        MessageKernel four = PortableKernels.Messages(HashFunction.Sha512, 4, &AbsorbAndCount);
        one.SecondsPerStep = 1;
        four.SecondsPerStep = 1.5;
        return new MessageLanes(function => new(function == one.Function ? [one, four] : [function.Stream]), pool);
    }

    [UnmanagedCallersOnly]
    private static void AbsorbAndCount(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
        PortableKernels.Absorb(4, state, scratch, constants, blocks, steps);
        t_blocksInLanes += 4 * (long)steps;
    }

    [UnmanagedCallersOnly]
    private static void CountSha256(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
        PortableKernels.AbsorbSha256(8, (uint*)state, (uint*)scratch, (uint*)constants, (uint**)blocks, steps);
        t_blocksInLanes += 8 * (long)steps;
    }

    private sealed class Upload
    {
        public Upload(Random random, HashFunction function)
        {
            Bytes = new byte[random.Next(4) == 0 ? random.Next(400) : random.Next(300_000)];
            random.NextBytes(Bytes);
            Message = Task.FromResult(new BodyHasher(function));
        }

        public byte[] Bytes { get; }

        public int Sent { get; private set; }

        public Task<BodyHasher> Message { get; private set; }

        public byte[] Finish() => Message.Result.Finish().Bytes.ToArray();

        public void SendMore(MessageLanes lanes, Random random)
        {
            int length = Math.Min(Bytes.Length - Sent, random.Next(100_000));
            ReadOnlySequence<byte> segment = Segments.Split(Bytes.AsMemory(Sent, length), random);
            Message = lanes.AppendAsync(Message.Result, segment, mayBlock: random.Next(2) == 0).AsTask();
            Sent += length;
        }
    }

    private sealed class ManualQueue(int threads) : WorkQueue
    {
        private readonly Queue<IThreadPoolWorkItem> _work = new();

        public bool HasOtherWork { get; set; }

        public override int Threads => threads;

        public override bool HasBacklog => HasOtherWork || _work.Count > 0;

        public override void Enqueue(IThreadPoolWorkItem work)
        {
            _work.Enqueue(work);
            Assert.InRange(_work.Count, 1, threads);
        }

        public bool RunNext()
        {
            _work.TryDequeue(out IThreadPoolWorkItem? work);
            work?.Execute();
            return work is not null;
        }
    }
}
