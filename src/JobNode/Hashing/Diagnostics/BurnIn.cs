using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;

namespace JobNode.Hashing.Diagnostics;

/// <param name="Core">The CPU number, as in /proc/cpuinfo.</param>
/// <param name="Chains">The number of chains computed.</param>
/// <param name="Wrong">The number of chains with a wrong result.</param>
internal sealed record TestedCore(int Core, long Chains, long Wrong);

/// <summary>Runs known-answer tests on every core to detect faulty hardware.</summary>
internal static partial class BurnIn
{
    /// <summary>Further lanes repeat the seeds. The count is odd, so that no two registers hold the same chains.</summary>
    public const int Seeds = 17;

    public const ulong Steps = 500_000;

    /// <summary>Steps between cancellation checks, a few milliseconds of work. Must divide <see cref="Steps"/>.</summary>
    private const ulong StepsPerCall = 10_000;
    private const int MaskWords = 128;   // for 8,192 cores
    private const int WordBits = 64;

    /// <summary>
    /// For each function, the seeds after <see cref="Steps"/> iterations, computed by independent implementations.
    /// </summary>
    private static readonly string[][] _expectedDigests =
    [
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
        [
            "966af9ec32ce05b4407632a19801e6dcd4d575dbdeb28f7415bf6b7ee938e97e",
            "b58f96b714403ca0c629f6f1ef8b5ccfebf3efc5661349062cde777183a754f3",
            "ace8a7a481d28bc75a9b65f9dcbed7f0babf2c723dfa51d8218abacaf4f84355",
            "c12821ec5494ba475667f7a0ab6c96bff7d86bf8498b855c4cc6ef37bff0bce5",
            "9c2edffa55961276521ff37996b8de9f0cb1567f15b9304511b56d5aba5c8949",
            "d244cd9c32bb4a00c90303b021c09513e01a3d937059fa993f9af9418be25593",
            "ba32667ee0e1f4035313a53b3e4fcd10dbd8ef6e6fe5a895531651186ff62518",
            "e4c1a7beab347f46614b7795b11efe5a26e6dff2df2df68ddc8e4db24b68c222",
            "902a7deccec998061e5c7e56210dc7d60049abde99ee3f0409b0892efd4b3eb8",
            "d4294e52540518061b61db3c26a173c9838f8a418e1c49a3d9d489bf5e76edcc",
            "3214b1a8457f318915c30f12e0d2a6db2a13a9a6139edd08361a9a78d7ca63a8",
            "ba2be953665f73e35eee0552ac0e0457899fd306c543442a2b4437d4d39065fa",
            "a0a224072b8f2d2769e1bf587ccbc2813facb92756334810076489a8200fabb4",
            "3fced492ae0713a6384006e71d9abdf6edde75a801f398457fc0898d9197a1a3",
            "efee13a40a0fb5075e83786b0cd8441783489bd65dea869ed4206b7597a77f8f",
            "3b0ffa5aa7fea1bc3002e6bf5287d5cb66276e29dae8b10e2f9872d4b7a76335",
            "e0df84b091a42038884599c729d762c2fcf3b17cd4c781ff452664c5e52f939a",
        ],
    ];

    /// <summary>
    /// Runs until the duration elapses or a core fails, with at least one round per core and function. Cancellation abandons
    /// the chains in flight.
    /// </summary>
    /// <exception cref="IOException">The CPU affinity could not be read or set.</exception>
    public static async Task<TestedCore[]> RunAsync(KernelCatalog kernel, TimeSpan duration, CancellationToken token)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(token);
        return await Task.WhenAll(GetAllowedCores().Select(core => Task.Factory.StartNew(
            () => Test(core, [.. HashFunction.All.Select(kernel.CreateLanes)], duration, stop, token),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default)));
    }

    /// <summary>The initial chain state of a lane.</summary>
    public static Digest512 SeedOf(int lane, HashFunction function) =>
        function.Hash(Encoding.ASCII.GetBytes($"jobnode burn-in {lane % Seeds}"));

    public static Digest512 SeedOf(int lane) => SeedOf(lane, HashFunction.Sha512);

    public static string ExpectedOf(int lane, HashFunction function) => _expectedDigests[function.Index][lane % Seeds];

    private static TestedCore Test(
        int core, ChainLanes[] functions, TimeSpan duration, CancellationTokenSource stop, CancellationToken token)
    {
        int error = PinToCore(core);
        if (error != 0)
        {
            stop.Cancel();
            throw new IOException($"cannot use core {core}: {Marshal.GetPInvokeErrorMessage(error)}");
        }

        bool useAllLanes = false;
        long start = Stopwatch.GetTimestamp();
        var result = new TestedCore(core, 0, 0);
        do
        {
            foreach (ChainLanes lanes in functions)
            {
                int active = useAllLanes ? lanes.Lanes : 1;
                if (CountWrong(lanes, active, token) is not { } wrong)
                {
                    return result;
                }

                result = result with { Chains = result.Chains + active, Wrong = result.Wrong + wrong };
                if (wrong > 0)
                {
                    stop.Cancel();
                    return result;
                }
            }

            // Alternate between one lane and all lanes, which exercise different execution units.
            useAllLanes = !useAllLanes;
        }
        while (Stopwatch.GetElapsedTime(start) < duration && !stop.IsCancellationRequested);
        return result;
    }

    /// <summary>Computes a known chain in each active lane. Returns the number of wrong results, or null if canceled.</summary>
    private static int? CountWrong(ChainLanes lanes, int active, CancellationToken token)
    {
        for (int lane = 0; lane < active; lane++)
        {
            lanes.Load(lane, SeedOf(lane, lanes.Function).Bytes);
        }

        for (ulong done = 0; done < Steps; done += StepsPerCall)
        {
            if (token.IsCancellationRequested)
            {
                return null;
            }

            lanes.Advance(active, StepsPerCall);
        }

        return Enumerable.Range(0, active).Count(lane =>
        {
            Digest512 digest = default;
            lanes.Store(lane, digest.Bytes);
            return lanes.Function.Format(digest) != ExpectedOf(lane, lanes.Function);
        });
    }

    /// <summary>Returns the cores in the affinity mask.</summary>
    private static IEnumerable<int> GetAllowedCores()
    {
        ulong[] mask = new ulong[MaskWords];
        return GetAffinity(0, MaskWords * sizeof(ulong), mask) == 0
            ? Enumerable.Range(0, MaskWords * WordBits).Where(core => (mask[core / WordBits] >> (core % WordBits) & 1) != 0)
            : throw new IOException($"cannot read the CPU affinity mask: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>Pins the calling thread to a core. Returns 0 on success, otherwise errno.</summary>
    private static int PinToCore(int core)
    {
        ulong[] mask = new ulong[MaskWords];
        mask[core / WordBits] = 1UL << (core % WordBits);
        return SetAffinity(0, MaskWords * sizeof(ulong), mask) == 0 ? 0 : Marshal.GetLastPInvokeError();
    }

    [LibraryImport("libc", EntryPoint = "sched_getaffinity", SetLastError = true)]
    private static partial int GetAffinity(int thread, nuint bytes, ulong[] mask);

    [LibraryImport("libc", EntryPoint = "sched_setaffinity", SetLastError = true)]
    private static partial int SetAffinity(int thread, nuint bytes, ulong[] mask);
}
