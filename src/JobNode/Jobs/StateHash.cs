using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>
/// A 128-bit hash of one item. The digest of the state is the sum of these hashes modulo 2^128: a multiset hash (Clarke et
/// al., "Incremental Multiset Hash Functions", 2003). So a change costs one subtraction and one addition, and the digest
/// depends neither on the order of the items nor on their history.
/// </summary>
/// <remarks>
/// Detects divergence caused by bugs and bit flips, but not forgery. For a given word, every step is a bijection of its lane
/// (xor, odd multiplication and rotation, as in MurmurHash3 x64 128 by Appleby, public domain), and so is the final mix.
/// Changing any single word therefore always changes the hash.
/// </remarks>
internal readonly struct StateHash
{
    private const ulong MultiplierA = 0x87c37b91114253d5;
    private const ulong MultiplierB = 0x4cf5ad432745937f;

    private readonly ulong _a;
    private readonly ulong _b;

    /// <summary>Starts a hash. The kind makes items of different tables hash differently.</summary>
    public StateHash(ItemKind kind)
        : this(0x9e3779b97f4a7c15 ^ (ulong)kind, 0xc2b2ae3d27d4eb4f + (ulong)kind)
    {
    }

    private StateHash(ulong a, ulong b) => (_a, _b) = (a, b);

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
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public StateHash Add(ulong word) => new(
        (BitOperations.RotateLeft((_a ^ word) * MultiplierA, 31) * 5) + 0x52dce729,
        (BitOperations.RotateLeft((_b + word) * MultiplierB, 33) * 5) + 0x38495ab5);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public StateHash Add(UInt128 words) => Add((ulong)words).Add((ulong)(words >> 64));

    /// <summary>Adds a digest or a text, whose size must be a multiple of eight bytes.</summary>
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

    /// <summary>The final mix of MurmurHash3 (Appleby, public domain): every input bit affects half of the output bits.</summary>
    private static ulong Mix(ulong value)
    {
        value = (value ^ (value >> 33)) * 0xff51afd7ed558ccd;
        value = (value ^ (value >> 33)) * 0xc4ceb9fe1a85ec53;
        return value ^ (value >> 33);
    }
}
