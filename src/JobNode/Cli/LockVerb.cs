using System.CommandLine;
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode lock</c>: hides a secret behind chains, which this machine computes all at the same time.</summary>
internal static class LockVerb
{
    /// <summary>The speed of a fast core, so that hardly anybody can open a lock too early.</summary>
    private const double IterationsPerSecond = 20e6;

    /// <summary>If a core miscalculates while a lock is opened, only one chain is computed again: a hundredth at most.</summary>
    private const int ChainsMin = 100;

    /// <summary>Longer work should be able to go on after a stop.</summary>
    private const double LongSeconds = 600;

    public static Verb Create() => new Verb(
        "lock",
        "Hide a secret that takes a given time to open.",
        "jobnode lock --for 30d <key.txt >lock.json",
        "age -e -i key.txt -o big.age big.zip   # a whole file; then lock key.txt")
    {
        new Argument<string>("FILE")
        {
            Description = "The secret, 4 KiB at most, such as a password or a key of 'age'; - is standard input.",
            DefaultValueFactory = _ => "-",
        },
        Flags.Time("--for", "Least time to open it, on a core of 20 million iterations a second.", needsUnit: true).Required(),
        Flags.Path("--place", "FILE", "Save how far this is, to go on after a stop. Whoever reads this file can open the lock."),
        Flags.Switch("--twice", "Compute everything twice: a lock with a miscalculated chain can never be opened."),
    }
    .Runs(RunAsync);

    private static async Task RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        var time = (TimeSpan)parsed.GetRequiredValue<TimeSpan?>("--for")!;
        if (time < TimeSpan.FromSeconds(1))
        {
            throw new CliFailure(ExitCode.Usage, "--for must be at least 1s.");
        }

        byte[] secret = await ReadSecretAsync(parsed.GetRequiredValue<string>("FILE"), cancellation);
        var lanes = new OwnLanes(OwnLanes.CreateKernel(), parsed.Time);
        string? path = parsed.GetValue<string>("--place");
        PlaceFile? place = path is null ? null : new PlaceFile(path, parsed);
        int copies = parsed.GetValue<bool>("--twice") ? 2 : 1;
        LockMaking making = place?.Read() is { } saved
            ? GoOn(saved, time, copies) ?? throw new CliFailure(
                $"{path} is damaged, or from a lock with another --for or --twice. Move it away to make a new lock.")
            : Begin(time, copies, lanes.Count);
        place?.Begin($"{making}", "Choose another --place.");
        double work = (double)making.Iterations * making.Parts.Length;
        double seconds = (work - making.Done) / lanes.FullIterationsPerSecond;
        await parsed.Error.WriteLineAsync(
            $"jobnode: making this lock takes about {Figures.Duration(seconds)}. Opening it takes "
            + $"{Figures.Duration(time.TotalSeconds)} on a core of 20 million iterations a second, about "
            + $"{Figures.Duration(work / copies / lanes.ChainIterationsPerSecond)} on this machine, and less on a faster core."
            + (place is null && seconds > LongSeconds ? " To be able to go on after a stop, use --place." : ""));
        Digest512[] ends = await ComputeAsync(making, copies, lanes, place, parsed, cancellation);
        string made = TimeLock.Create(secret, making.Starts, ends, making.Iterations).ToJson();
        try
        {
            parsed.WriteOrFail(Encoding.ASCII.GetBytes(made + "\n"));
            place?.Delete();
        }
        catch (IOException error)
        {
            // It may have taken days to make.
            await parsed.Error.WriteLineAsync(made);
            throw new IOException($"the lock could not be written, so it is printed here: {error.Message}", error);
        }
    }

    /// <summary>Returns the end of each chain.</summary>
    private static async Task<Digest512[]> ComputeAsync(
        LockMaking making, int copies, OwnLanes lanes, PlaceFile? place, ParseResult parsed, CancellationToken cancellation)
    {
        const string What = "making the lock";
        double work = (double)making.Iterations * making.Parts.Length;
        try
        {
            return await parsed.WithProgressAsync(
                What,
                work,
                async progress =>
                {
                    Task<Digest512[]> RunAsync(ChainPart[] parts) => lanes.ComputeAsync(
                        parts,
                        () =>
                        {
                            lanes.ShowProgress(progress, What, making.Done);
                            place?.Keep(() => $"{making}");
                        },
                        cancellation);
                    Digest512[] ends = await RunAsync(making.Parts);
                    return copies == 1 ? ends : await AgreeAsync(
                        making.Starts, ends, starts => RunAsync([.. starts.Select(making.BeginPart)]));
                },
                estimates: false);
        }
        catch (OperationCanceledException) when (place is not null)
        {
            throw place.Stop($"{making}", making.Done / work);
        }
    }

    /// <summary>Returns the end of each chain. Where its two results differ, it is computed until two agree.</summary>
    internal static async Task<Digest512[]> AgreeAsync(
        Digest512[] starts, Digest512[] results, Func<IEnumerable<Digest512>, Task<Digest512[]>> compute)
    {
        Digest512[] ends = results[..starts.Length];
        int[] unsure = [.. Enumerable.Range(0, starts.Length).Where(i => ends[i] != results[starts.Length + i])];
        if (unsure.Length > 0)
        {
            Digest512[] again = [.. unsure.Select(i => starts[i])];
            Digest512[] sure = await AgreeAsync(again, await compute(again.Concat(again)), compute);
            foreach ((int i, int chain) in unsure.Index())
            {
                ends[chain] = sure[i];
            }
        }

        return ends;
    }

    private static LockMaking Begin(TimeSpan time, int copies, int lanes)
    {
        // All lanes have the same number of chains, so they end together.
        int count = (ChainsMin + lanes - 1) / lanes * lanes;

        // .NET's random numbers need OpenSSL.
        using FileStream random = File.OpenRead("/dev/urandom");
        byte[] bytes = new byte[count * Digest512.SizeBytes];
        random.ReadExactly(bytes);
        Digest512[] starts = [.. bytes.Chunk(Digest512.SizeBytes).Select(start => Digest512.From(start))];
        return new LockMaking(starts, IterationsOf(time, count), copies);
    }

    /// <summary>Returns null if this is not the place in such a lock.</summary>
    private static LockMaking? GoOn(string saved, TimeSpan time, int copies) =>
        LockMaking.Parse(saved) is { } making
        && making.Parts.Length == copies * making.Starts.Length
        && making.Iterations == IterationsOf(time, making.Starts.Length) ? making : null;

    /// <summary>The length of each chain.</summary>
    private static ulong IterationsOf(TimeSpan time, int chains) =>
        (ulong)Math.Ceiling(time.TotalSeconds * IterationsPerSecond / chains);

    private static async Task<byte[]> ReadSecretAsync(string file, CancellationToken cancellation)
    {
        if (file == "-" && !Console.IsInputRedirected)
        {
            throw new CliFailure(ExitCode.Usage, "name the file with the secret, or send it to standard input: <key.txt");
        }

        await using Stream content = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);
        byte[] secret = new byte[TimeLock.SecretBytesMax + 1];

        // A read from a pipe ignores the token.
        int length = await content.ReadAtLeastAsync(secret, secret.Length, throwOnEndOfStream: false, cancellation)
            .AsTask().WaitAsync(cancellation);
        return length switch
        {
            0 => throw new CliFailure(ExitCode.Usage, "there is no secret: the file or standard input is empty."),
            > TimeLock.SecretBytesMax => throw new CliFailure(
                ExitCode.Usage,
                "a lock hides 4 KiB at most. Encrypt the file, and lock the key: age-keygen -o key.txt; "
                + "age -e -i key.txt -o FILE.age FILE; jobnode lock --for 30d <key.txt >lock.json"),
            _ => secret[..length],
        };
    }
}
