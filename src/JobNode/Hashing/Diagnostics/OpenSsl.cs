using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Diagnostics;

/// <summary>
/// What <see cref="HashBenchmark"/> compares with: OpenSSL's low-level API, which is its fastest. Suppressing the GC
/// transition makes the calls as cheap as from C.
/// </summary>
internal sealed unsafe class OpenSsl(HashFunction function, nint library)
{
    public const string Library = "libcrypto.so.3";

    /// <summary>The larger context, SHA512_CTX, has 216 bytes. Both start with the hash value.</summary>
    private const int ContextBytes = 256;

    /// <summary>Returns null if OpenSSL is not installed, or does not export the block function under this name.</summary>
    public static OpenSsl? Find(HashFunction function) =>
        NativeLibrary.TryLoad(Library, out nint library)
        && NativeLibrary.TryGetExport(library, NameOf(function, "Transform"), out _) ? new(function, library) : null;

    /// <summary>Advances a chain with the block function, avoiding the overhead of Init, Update and Final.</summary>
    public void Advance(Span<ulong> chain, ulong steps)
    {
        var transform = (delegate* unmanaged[SuppressGCTransition]<byte*, byte*, void>)GetExport("Transform");
        byte* initial = stackalloc byte[ContextBytes];
        byte* context = stackalloc byte[ContextBytes];
        byte* block = stackalloc byte[function.BlockBytes];
        var bytes = new Span<byte>(block, function.BlockBytes);
        function.WriteWords(function.ToBlock(chain), bytes);
        Init(initial);
        if (function.WordBytes == sizeof(ulong))
        {
            for (; steps > 0; steps--)
            {
                Vector512.Load(initial).Store(context);
                transform(context, block);

                // This is scalar because a vector load of the words just written would stall until the stores reach the cache.
                for (int word = 0; word < StateWords; word++)
                {
                    ((ulong*)block)[word] = BinaryPrimitives.ReverseEndianness(((ulong*)context)[word]);
                }
            }
        }
        else
        {
            for (; steps > 0; steps--)
            {
                // The SHA instructions are legacy SSE code, which can run far slower after a 256-bit instruction.
                Vector128.Load(initial).Store(context);
                Vector128.Load(initial + 16).Store(context + 16);
                transform(context, block);

                // With SHA instructions, the block function loads and stores four words at a time.
                for (int at = 0; at < StateWords * sizeof(uint); at += Vector128<byte>.Count)
                {
                    var swap = Vector128.Create((byte)3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12);
                    Vector128.Shuffle(Vector128.Load(context + at), swap).Store(block + at);
                }
            }
        }

        function.ReadWords(bytes, chain);
    }

    /// <summary>Hashes one message that repeats a chunk, and overwrites the start of the chunk with the digest.</summary>
    public void HashRepeated(Span<byte> chunk, ulong count)
    {
        var update = (delegate* unmanaged[SuppressGCTransition]<byte*, byte*, nuint, void>)GetExport("Update");
        byte* context = stackalloc byte[ContextBytes];
        fixed (byte* first = chunk)
        {
            Init(context);
            for (; count > 0; count--)
            {
                update(context, first, (nuint)chunk.Length);
            }

            ((delegate* unmanaged<byte*, byte*, void>)GetExport("Final"))(first, context);
        }
    }

    private void Init(byte* context) => ((delegate* unmanaged<byte*, void>)GetExport("Init"))(context);

    private nint GetExport(string step) => NativeLibrary.GetExport(library, NameOf(function, step));

    private static string NameOf(HashFunction function, string step) => $"{function.Name.ToUpperInvariant()}_{step}";
}
