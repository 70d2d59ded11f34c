using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>SHA-512 (FIPS 180-4), with the straightforward reference against which its kernels are checked.</summary>
internal static class Sha512
{
    private const int Rounds = 80;

    /// <summary>Section 5.3.5: the fractional parts of the square roots of the first eight primes.</summary>
    public static ReadOnlySpan<ulong> InitialState =>
    [
        0x6a09e667f3bcc908, 0xbb67ae8584caa73b, 0x3c6ef372fe94f82b, 0xa54ff53a5f1d36f1,
        0x510e527fade682d1, 0x9b05688c2b3e6c1f, 0x1f83d9abfb41bd6b, 0x5be0cd19137e2179,
    ];

    /// <summary>Section 4.2.3: the fractional parts of the cube roots of the first eighty primes.</summary>
    public static ReadOnlySpan<ulong> RoundConstants =>
    [
        0x428a2f98d728ae22, 0x7137449123ef65cd, 0xb5c0fbcfec4d3b2f, 0xe9b5dba58189dbbc,
        0x3956c25bf348b538, 0x59f111f1b605d019, 0x923f82a4af194f9b, 0xab1c5ed5da6d8118,
        0xd807aa98a3030242, 0x12835b0145706fbe, 0x243185be4ee4b28c, 0x550c7dc3d5ffb4e2,
        0x72be5d74f27b896f, 0x80deb1fe3b1696b1, 0x9bdc06a725c71235, 0xc19bf174cf692694,
        0xe49b69c19ef14ad2, 0xefbe4786384f25e3, 0x0fc19dc68b8cd5b5, 0x240ca1cc77ac9c65,
        0x2de92c6f592b0275, 0x4a7484aa6ea6e483, 0x5cb0a9dcbd41fbd4, 0x76f988da831153b5,
        0x983e5152ee66dfab, 0xa831c66d2db43210, 0xb00327c898fb213f, 0xbf597fc7beef0ee4,
        0xc6e00bf33da88fc2, 0xd5a79147930aa725, 0x06ca6351e003826f, 0x142929670a0e6e70,
        0x27b70a8546d22ffc, 0x2e1b21385c26c926, 0x4d2c6dfc5ac42aed, 0x53380d139d95b3df,
        0x650a73548baf63de, 0x766a0abb3c77b2a8, 0x81c2c92e47edaee6, 0x92722c851482353b,
        0xa2bfe8a14cf10364, 0xa81a664bbc423001, 0xc24b8b70d0f89791, 0xc76c51a30654be30,
        0xd192e819d6ef5218, 0xd69906245565a910, 0xf40e35855771202a, 0x106aa07032bbd1b8,
        0x19a4c116b8d2d0c8, 0x1e376c085141ab53, 0x2748774cdf8eeb99, 0x34b0bcb5e19b48a8,
        0x391c0cb3c5c95a63, 0x4ed8aa4ae3418acb, 0x5b9cca4f7763e373, 0x682e6ff3d6b2b8a3,
        0x748f82ee5defb2fc, 0x78a5636f43172f60, 0x84c87814a1f0ab72, 0x8cc702081a6439ec,
        0x90befffa23631e28, 0xa4506cebde82bde9, 0xbef9a3f7b2c67915, 0xc67178f2e372532b,
        0xca273eceea26619c, 0xd186b8c721c0c207, 0xeada7dd6cde0eb1e, 0xf57d4f7fee6ed178,
        0x06f067aa72176fba, 0x0a637dc5a2c898a6, 0x113f9804bef90dae, 0x1b710b35131c471b,
        0x28db77f523047d84, 0x32caab7b40c72493, 0x3c9ebe0a15c9bebc, 0x431d67c49c100d4c,
        0x4cc5d4becb3e42b6, 0x597f299cfc657e2a, 0x5fcb6fab3ad6faec, 0x6c44198c4a475817,
    ];

    public static HashFunction Define() => new(HashKind.Sha512, () => Sha512Paths.Streams)
    {
        Name = "sha512",
        Title = "SHA-512",
        Protocol = 0,
        WordBytes = sizeof(ulong),
        IterationsPerUnit = 1,
        InitialState = InitialState.ToArray(),
        RoundConstants = MemoryMarshal.AsBytes(RoundConstants).ToArray(),
        Compress = Compress,
        FindPaths = Sha512Paths.Find,
        KnownAnswers =
        [
            "2a119d7213874487f6f9797a2ea170e58c05beebc82bf4a7b7ee41202e7e2b54"
            + "52c28065aaf17a51c8d0edf95f97d417cb71413e7094fefcae6e08d20d29ef6d",
            "2fbabf885bc8b88d0e4d7802617c2e82c6198aa40cfa129295a7fc0de3644d81"
            + "1f48549df7f67ec835b1451fbaa6adcd6ab2787ff90f03f06253204893f4370f",
            "ba20f3242b45c46719899db6400ec40dd5195cccbb3a79e2256d0e579fa7ee24"
            + "d5621042b2823f5b15cd8f90475526da291bc89ca939ca9ea8d836ccd1f2a035",
            "5b07d0ea0a5b9d760c130a6b933cdf2b032f4ba01f3ad2ce2c994cb9cc6bb01f"
            + "e307685fb81b202f51e1cdd6650ecc11ec200bb9c393054599dee3615680c7a8",
            "b152066e0c5f1a09caa31d8b36ed8f0d317f599d05d717f7a0d98a7ebbb4dbc7"
            + "9fc290669ca3021c217126248f1348a6993a035b0466ea24da21fa80d085de18",
            "f25a77b976bb6402a8b0d5d3d1b819bf711b34e3a306134d0611b351d21d5460"
            + "4df1d0d2f88e01d7fbb8bacf6fca15e22060020259c739f838b9cafc462669ae",
            "631748cb21982c3a2051776402848b0f836b1df70493fb40f74d66299413cc7a"
            + "b89f9f868d289e259a822afd102b5cf36d6192578dd9a8175b83e6ccaf25922d",
            "bdc60d453cc510cc09ffc061152a18aa424adabcc49d2deb59c9976f2ee4391b"
            + "edd86aa75dac4311091ba1bf046997a9eb5357e7de1cae64c78058812af81a4f",
            "347dc1b480582ebee6edc62796edcb1a767e8b8a1e1c8485f7125108d3b35d6d"
            + "04e368bada492f25304766429a9e707a606de392c738ee227c8f79bec375ffda",
            "15af697bdc8f335bc0e662e9f3af141a0cf165a81f242621af9b3c7f090605c9"
            + "aac3a71a0d6952181f770c2b894f0a15260956ce2079bd3c52d4aab89e4efcdf",
            "793f8700209bcc93b2588d6a6d670cf0fa47caade9aefa97a9778a204b293644"
            + "6ac731a87085df15adc1992cc870c04fb82199a4b3b1c9a237a5f1dcd1e60544",
            "577119fb373137434258e92eeba3c706dff90880aef7cd6e0ea99d49e6a5f7e1"
            + "6a77d413110709cca226dda5d18cc81d63659cfeacb41ab0c0cb10fb22217995",
            "6c8ba1ddc6340d21286f3a5c8447f4a3ed1beec60f1506038e926ae1b8b942c0"
            + "d30df77e45b60ddababf3795657a8d29ddbf358452ec91460aa427a11a42002c",
            "92eaa60b9c8eb4a059338e76341dabe38d11f915446361d1e1bf46fa0da235b1"
            + "3b31150d77aa1c39fe91b374a0872b7820030bc8b921ec691a8503507f664c97",
            "5556ef73ddb4bfb5f8eddb3d6f4f9138f147ef8541ceb4365f1930a09bd259d3"
            + "60aa8c1dae5f5e4590047635347b826d4505bd2120b15d3db9e144655534a9dd",
            "23ae54f35d9a96f1d02f79208d81967c4fc2c68c025b2eb6165aecbcb896ef8d"
            + "1daedcb6bd6fec1a39b4f8796c256d7d3e8c27f06a53561e751318631dc2e1d8",
            "f9e333e0423427871f84fd8f0d7ff0d34381ef088a9958cd7f08d92a7b5f0c84"
            + "050a75fc0e92b70bf16cf0c3fe182f8e312bdee74f607e7de767420235f39288",
        ],
    };

    /// <summary>The compression function (section 6.4.2).</summary>
    public static void Compress(Span<ulong> hash, ReadOnlySpan<ulong> block)
    {
        Span<ulong> w = stackalloc ulong[Rounds];
        block.CopyTo(w);
        for (int t = block.Length; t < Rounds; t++)
        {
            ulong sigma0 = Rotate(w[t - 15], 1) ^ Rotate(w[t - 15], 8) ^ (w[t - 15] >> 7);
            ulong sigma1 = Rotate(w[t - 2], 19) ^ Rotate(w[t - 2], 61) ^ (w[t - 2] >> 6);
            w[t] = sigma1 + w[t - 7] + sigma0 + w[t - 16];
        }

        var (a, b, c, d, e, f, g, h) = (hash[0], hash[1], hash[2], hash[3], hash[4], hash[5], hash[6], hash[7]);
        for (int t = 0; t < Rounds; t++)
        {
            ulong t1 = h + (Rotate(e, 14) ^ Rotate(e, 18) ^ Rotate(e, 41)) + ((e & f) ^ (~e & g))
                + RoundConstants[t] + w[t];
            ulong t2 = (Rotate(a, 28) ^ Rotate(a, 34) ^ Rotate(a, 39)) + ((a & b) ^ (a & c) ^ (b & c));
            (a, b, c, d, e, f, g, h) = (t1 + t2, a, b, c, d + t1, e, f, g);
        }

        ReadOnlySpan<ulong> working = [a, b, c, d, e, f, g, h];
        for (int word = 0; word < working.Length; word++)
        {
            hash[word] += working[word];
        }
    }

    private static ulong Rotate(ulong x, int bits) => BitOperations.RotateRight(x, bits);
}
