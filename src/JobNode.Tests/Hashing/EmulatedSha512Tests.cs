using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using System.Xml.Linq;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

/// <summary>
/// Runs the machine code of sha512-x86.c, whose instructions few CPUs have, under sha512-emulator.c. Calibration would reject
/// emulated kernels as slow, so each is called directly.
/// </summary>
public sealed class EmulatedSha512Tests : IDisposable
{
    private const string Source = "Hashing/Kernels/sha512-x86.c";

    /// <summary>NIST's example of a message with two blocks.</summary>
    private const string NistMessage = "abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmnhijklmnoijklmnopjklmnopqklmnopqr"
        + "lmnopqrsmnopqrstnopqrstu";

    private const string NistDigest = "8e959b75dae313da8cf4f72814fc143f8f7779c6eb9f7fa17299aeadb6889018501d289e4900f7e4331b99dec4"
        + "b5433ac7d329eeb6dd26545e96e55b874be909";

    private readonly TempPath _directory = TempPath.CreateDirectory();

    private static HashFunction Function => HashFunction.Sha512;

    [Theory]
    [InlineData(6, 1, 1, false)]
    [InlineData(7, 0, 1, false)]
    [InlineData(7, 1, 0x10, false)]
    [InlineData(7, 1, 0x11, true)]
    [InlineData(0x23, 2, 1, true)]
    public void The_flag_counts_only_if_its_leaf_and_subleaf_exist(int leaves, int subleaves, int flags, bool isReported) =>
        Assert.Equal(isReported, X86Sha.ReportsSha512((leaf, subleaf) => (leaf, subleaf) switch
        {
            (0, _) => (leaves, 0, 0, 0),
            (7, 0) => (subleaves, 0, 0, 0),
            _ => (flags, 0, 0, 0),
        }));

    /// <summary>The native binary links the kernels, and the portable build embeds them once per calling convention.</summary>
    [Theory]
    [SystemTest("gcc")]
    [InlineData("linked")]
    [InlineData("sysv")]
    [InlineData("ms")]
    public async Task Every_kernel_matches_the_platform_in_every_lane(string build)
    {
        Needs.Linux();
        Needs.Avx2();
        await CompileAsync(build);
        var random = new Random(1);
        byte[] Next(int length) => [.. Enumerable.Range(0, length).Select(_ => (byte)random.Next(256))];

        foreach (int steps in (int[])[0, 1, 300])
        {
            for (int lanes = 1; lanes <= 4; lanes++)
            {
                byte[][] digests = [.. Enumerable.Range(0, lanes).Select(_ => Next(Function.DigestBytes))];
                ulong[] states = new ulong[lanes * HashFunction.StateWords];
                Function.ReadWords([.. digests.SelectMany(digest => digest)], states);
                Assert.Equal(
                    digests.Select(digest => Convert.ToHexStringLower(TestChain.Iterate(Function.Name, digest, steps))),
                    await RunAsync(build, $"chains {lanes} {steps}", states, blocks: []));
            }
        }

        byte[] nist = Encoding.ASCII.GetBytes(NistMessage);
        Assert.Equal([NistDigest], await HashAsync(build, nist));
        Assert.Equal([NistDigest, NistDigest], await HashAsync(build, nist, nist));
        foreach (byte[][] messages in (byte[][][])[[Next(0)], [Next(20_000)], [Next(3), Next(111)], [Next(9_000), Next(9_001)]])
        {
            Assert.Equal(messages.Select(SHA512.HashData).Select(Convert.ToHexStringLower), await HashAsync(build, messages));
        }
    }

    public void Dispose() => _directory.Dispose();

    private async Task CompileAsync(string build)
    {
        string project = Repository.PathOf("src/JobNode");
        string flags = XDocument.Load($"{project}/C.targets").Descendants("X64Kernels")
            .Single(item => item.Attribute("Include")!.Value == Source).Attribute("Flags")!.Value;
        await Shell.RunAsync($"gcc -std=gnu11 -O3 -Wall -Wextra -Werror -fPIC {flags} -o '{_directory}/emulator' "
            + $"src/JobNode.Tests/Hashing/sha512-emulator.c '{project}/{Source}'");
        if (build != "linked")
        {
            await using Stream embedded = typeof(X86Sha).Assembly.GetManifestResourceStream($"sha512-x86-{build}.bin")!;
            await using FileStream code = File.Create($"{_directory}/code");
            await embedded.CopyToAsync(code);
        }
    }

    /// <summary>The messages must have the same number of blocks.</summary>
    private Task<string[]> HashAsync(string build, params byte[][] messages)
    {
        byte[] blocks = [.. messages.SelectMany(Pad)];
        ulong[] states = [.. messages.SelectMany(_ => Function.InitialState.ToArray())];
        int steps = blocks.Length / messages.Length / Function.BlockBytes;
        return RunAsync(build, $"messages {messages.Length} {steps}", states, blocks);

        static byte[] Pad(byte[] message)
        {
            byte[] padded = [.. message, .. new byte[2 * Function.BlockBytes]];
            return padded[..BodyHasher.Pad(Function, padded, message.Length, (ulong)message.Length)];
        }
    }

    /// <returns>The digest of each lane.</returns>
    private async Task<string[]> RunAsync(string build, string kernel, ulong[] states, byte[] blocks)
    {
        byte[] input = [.. Function.RoundConstants.Span, .. MemoryMarshal.AsBytes(states.AsSpan()), .. blocks];
        await File.WriteAllBytesAsync($"{_directory}/input", input);
        await Shell.RunAsync($"cd '{_directory}'; ./emulator {build} code {kernel} input output");
        byte[] output = await File.ReadAllBytesAsync($"{_directory}/output");
        return [.. output.Chunk(Function.DigestBytes).Select(state => string.Concat(
            state.Chunk(sizeof(ulong)).Select(word => $"{BitConverter.ToUInt64(word):x16}")))];
    }
}
