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
    private const int MinChains = 100;

    /// <summary>Longer work should be able to go on after a stop.</summary>
    private const double CheckpointHintSeconds = 600;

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
        Flags.Duration("--for", "Least time to open it, on a core of 20 million iterations a second.", needsUnit: true).Required(),
        Flags.Path("--place", "FILE", "Save how far this is, to go on after a stop. Whoever reads this file can open the lock."),
        Flags.Switch("--twice", "Compute everything twice: a lock with a miscalculated chain can never be opened."),
    }
    .WithAction(RunAsync);

    private static async Task RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        var duration = (TimeSpan)parsed.GetRequiredValue<TimeSpan?>("--for")!;
        if (duration < TimeSpan.FromSeconds(1))
        {
            throw new CliException(ExitCode.Usage, "--for must be at least 1s.");
        }

        byte[] secret = await ReadSecretAsync(parsed.GetRequiredValue<string>("FILE"), cancellation);
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time);
        string? path = parsed.GetValue<string>("--place");
        CheckpointFile? checkpoint = path is null ? null : new CheckpointFile(path, parsed);
        int copies = parsed.GetValue<bool>("--twice") ? 2 : 1;
        LockBuilder state = checkpoint?.Read() is { } saved
            ? TryResume(saved, duration, copies) ?? throw new CliException(
                $"{path} is damaged, or from a lock with another --for or --twice. Move it away to make a new lock.")
            : CreateState(duration, copies, hasher.TotalLanes);
        checkpoint?.SaveInitial($"{state}", "Choose another --place.");
        double totalIterations = (double)state.Iterations * state.Parts.Length;
        double seconds = (totalIterations - state.Done) / hasher.FullIterationsPerSecond;
        await parsed.Error.WriteLineAsync(
            $"jobnode: making this lock takes about {HumanFormat.Duration(seconds)}. Opening it takes "
            + $"{HumanFormat.Duration(duration.TotalSeconds)} on a core of 20 million iterations a second, about "
            + $"{HumanFormat.Duration(totalIterations / copies / hasher.ChainIterationsPerSecond)} on this machine, and less on a faster core."
            + (checkpoint is null && seconds > CheckpointHintSeconds ? " To be able to go on after a stop, use --place." : ""));
        Digest512[] ends = await ComputeAsync(state, copies, hasher, checkpoint, parsed, cancellation);
        string json = TimeLock.Create(secret, state.Starts, ends, state.Iterations).ToJson();
        try
        {
            parsed.WriteOrThrow(Encoding.ASCII.GetBytes(json + "\n"));
            checkpoint?.Delete();
        }
        catch (IOException error)
        {
            // It may have taken days to make.
            await parsed.Error.WriteLineAsync(json);
            throw new IOException($"the lock could not be written, so it is printed here: {error.Message}", error);
        }
    }

    /// <summary>Returns the end of each chain.</summary>
    private static async Task<Digest512[]> ComputeAsync(
        LockBuilder state, int copies, LocalHasher hasher, CheckpointFile? checkpoint, ParseResult parsed, CancellationToken cancellation)
    {
        const string Label = "making the lock";
        double totalIterations = (double)state.Iterations * state.Parts.Length;
        try
        {
            return await parsed.WithProgressAsync(
                Label,
                totalIterations,
                async progress =>
                {
                    Task<Digest512[]> RunAsync(ChainPart[] parts) => hasher.ComputeAsync(
                        parts,
                        () =>
                        {
                            hasher.UpdateProgress(progress, Label, state.Done);
                            checkpoint?.SaveIfDue(() => $"{state}");
                        },
                        cancellation);
                    Digest512[] ends = await RunAsync(state.Parts);
                    return copies == 1 ? ends : await ReconcileAsync(
                        state.Starts, ends, starts => RunAsync([.. starts.Select(state.CreatePart)]));
                },
                showEta: false);
        }
        catch (OperationCanceledException) when (checkpoint is not null)
        {
            throw checkpoint.SaveOnInterrupt($"{state}", state.Done / totalIterations);
        }
    }

    /// <summary>Returns the end of each chain. Where its two results differ, it is computed until two agree.</summary>
    internal static async Task<Digest512[]> ReconcileAsync(
        Digest512[] starts, Digest512[] results, Func<IEnumerable<Digest512>, Task<Digest512[]>> compute)
    {
        Digest512[] ends = results[..starts.Length];
        int[] mismatched = [.. Enumerable.Range(0, starts.Length).Where(i => ends[i] != results[starts.Length + i])];
        if (mismatched.Length > 0)
        {
            Digest512[] retry = [.. mismatched.Select(i => starts[i])];
            Digest512[] confirmed = await ReconcileAsync(retry, await compute(retry.Concat(retry)), compute);
            foreach ((int i, int chain) in mismatched.Index())
            {
                ends[chain] = confirmed[i];
            }
        }

        return ends;
    }

    private static LockBuilder CreateState(TimeSpan duration, int copies, int lanes)
    {
        // All lanes have the same number of chains, so they end together.
        int count = (MinChains + lanes - 1) / lanes * lanes;

        // .NET's random numbers need OpenSSL.
        using FileStream random = File.OpenRead("/dev/urandom");
        byte[] bytes = new byte[count * Digest512.SizeBytes];
        random.ReadExactly(bytes);
        Digest512[] starts = [.. bytes.Chunk(Digest512.SizeBytes).Select(start => Digest512.From(start))];
        return new LockBuilder(starts, IterationsPerChain(duration, count), copies);
    }

    /// <summary>Returns null if this is not the place in such a lock.</summary>
    private static LockBuilder? TryResume(string saved, TimeSpan duration, int copies) =>
        LockBuilder.Parse(saved) is { } state
        && state.Parts.Length == copies * state.Starts.Length
        && state.Iterations == IterationsPerChain(duration, state.Starts.Length) ? state : null;

    /// <summary>The length of each chain.</summary>
    private static ulong IterationsPerChain(TimeSpan duration, int chains) =>
        (ulong)Math.Ceiling(duration.TotalSeconds * IterationsPerSecond / chains);

    private static async Task<byte[]> ReadSecretAsync(string file, CancellationToken cancellation)
    {
        if (file == "-" && !Console.IsInputRedirected)
        {
            throw new CliException(ExitCode.Usage, "name the file with the secret, or send it to standard input: <key.txt");
        }

        await using Stream content = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);
        byte[] secret = new byte[TimeLock.MaxSecretBytes + 1];

        // A read from a pipe ignores the token.
        int length = await content.ReadAtLeastAsync(secret, secret.Length, throwOnEndOfStream: false, cancellation)
            .AsTask().WaitAsync(cancellation);
        return length switch
        {
            0 => throw new CliException(ExitCode.Usage, "there is no secret: the file or standard input is empty."),
            > TimeLock.MaxSecretBytes => throw new CliException(
                ExitCode.Usage,
                "a lock hides 4 KiB at most. Encrypt the file, and lock the key: age-keygen -o key.txt; "
                + "age -e -i key.txt -o FILE.age FILE; jobnode lock --for 30d <key.txt >lock.json"),
            _ => secret[..length],
        };
    }
}
