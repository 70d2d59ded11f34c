using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using JobNode.Jobs.Collections;

namespace JobNode.Jobs.Snapshots;

/// <summary>
/// A 128-bit hash of one item. The state checksum is the sum of all item hashes modulo 2^128, a multiset hash (Clarke et al.,
/// "Incremental Multiset Hash Functions", 2003). An update therefore costs one subtraction and one addition, and the checksum is
/// independent of item order and history.
/// </summary>
/// <remarks>
/// Detects divergence caused by bugs and bit flips; it is not cryptographic. For a fixed input word, each step is a bijection on
/// its lane (xor, odd multiply and rotate, as in Appleby's public-domain MurmurHash3 x64 128), and so is the finalizer. Changing
/// any single word therefore always changes the hash.
/// </remarks>
internal readonly struct StateHash
{
    private const ulong MultiplierA = 0x87c37b91114253d5;
    private const ulong MultiplierB = 0x4cf5ad432745937f;

    private readonly ulong _a;
    private readonly ulong _b;

    /// <summary>Starts a hash. The kind provides domain separation between tables.</summary>
    public StateHash(ItemKind kind)
        : this(0x9e3779b97f4a7c15 ^ (ulong)kind, 0xc2b2ae3d27d4eb4f + (ulong)kind)
    {
    }

    private StateHash(ulong a, ulong b)
    {
        _a = a;
        _b = b;
    }

    public enum ItemKind : byte
    {
        Job = 1,
        IdempotencyKey = 2,
        Pull = 3,
        Scalars = 4,
        Fingerprint = 5,
        Queue = 6,
        Label = 7,
        Batch = 8,
        LongName = 9,
        Lease = 10,
        ProofPoint = 11,
        Client = 12,
        Sender = 13,
        Pause = 14,
        Run = 15,
        Tombstone = 16,
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public StateHash Add(ulong word) => new(
        (BitOperations.RotateLeft((_a ^ word) * MultiplierA, 31) * 5) + 0x52dce729,
        (BitOperations.RotateLeft((_b + word) * MultiplierB, 33) * 5) + 0x38495ab5);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public StateHash Add(UInt128 words) => Add((ulong)words).Add((ulong)(words >> 64));

    /// <summary>Adds the raw bytes of a struct, whose size must be a multiple of eight.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public StateHash AddBytes<T>(in T bytes)
        where T : unmanaged
    {
        StateHash hash = this;
        foreach (ulong word in MemoryMarshal.Cast<T, ulong>(new ReadOnlySpan<T>(in bytes)))
        {
            hash = hash.Add(word);
        }

        return hash;
    }

    public StateHash AddText(string text)
    {
        const int StackBytes = 256;
        int maxBytes = Encoding.UTF8.GetMaxByteCount(text.Length);
        Span<byte> buffer = maxBytes > StackBytes ? new byte[maxBytes] : stackalloc byte[StackBytes];
        int length = Encoding.UTF8.GetBytes(text, buffer);
        StateHash hash = this;
        foreach (byte value in buffer[..length])
        {
            hash = hash.Add((ulong)value);
        }

        return hash;
    }

    public UInt128 Finish()
    {
        ulong a = _a + _b;
        ulong b = _b + a;
        a = Mix(a);
        b = Mix(b);
        a += b;
        return new UInt128(a, b + a);
    }

    /// <summary>A 64-bit hash of a key, for <see cref="SlotIndex"/>.</summary>
    public static ulong HashKey(UInt128 key) => Mix(((ulong)key * MultiplierA) ^ (ulong)(key >> 64));

    /// <summary>
    /// The MurmurHash3 finalizer, fmix64 (Appleby, public domain). Each input bit flips about half the output bits.
    /// </summary>
    private static ulong Mix(ulong value)
    {
        value = (value ^ (value >> 33)) * 0xff51afd7ed558ccd;
        value = (value ^ (value >> 33)) * 0xc4ceb9fe1a85ec53;
        return value ^ (value >> 33);
    }
}
