using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Locks;

/// <summary><c>jobnode lock</c>: time-locks a secret behind hash chains, which are computed in parallel.</summary>
internal static class LockVerb
{
    /// <summary>
    /// The fewest chains in a lock. After a miscalculation, unlocking repeats one chain: at most 1% of the work.
    /// </summary>
    private const int MinChains = 100;

    /// <summary>
    /// On a cluster, a lock is split into as many chains as possible, so that even a large fleet has work. Splitting stops at
    /// this chain length.
    /// </summary>
    private const double MinClusterIterations = 4e6;

    /// <summary>Longer work is refused unless its progress is saved.</summary>
    private const double MaxUnsavedSeconds = 600;

    private const string ProgressPrefix = "lock-";
    private const string ProgressAdvice = "Choose another place with --progress-file.";

    public static Verb Create()
    {
        var verb = new Verb(
            "lock",
            "Time-lock a secret: opening it takes sequential work.",
            "jobnode lock key.txt --for 1h -o lock.json",
            "jobnode lock key.txt --for 30d --cluster -o lock.json",
            "age -e -i key.txt -o big.age big.zip   # a whole file; then lock key.txt");
        Argument<string> file = verb.Define(new Argument<string>("FILE")
        {
            Description = "The secret (at most 4 KiB), such as a password or an 'age' key; - is standard input.",
            DefaultValueFactory = _ => "-",
        });
        Option<TimeSpan?> duration = verb.Define(Flags.Duration(
            "--for",
            "The time to open the lock at 20 million iterations per second, such as 1h, 30d or 1y. Required, except with "
            + "--abandon.",
            needsUnit: true));
        verb.DefineOutput("Write the lock to this new or empty file, and resume if repeated. Work of over ten minutes needs "
            + "this or --progress-file (default: standard output).");
        Option<string?> progressPath = verb.Define(Flags.Path(
            "--progress-file",
            "FILE",
            "Save progress here, and resume from it. Anyone who can read it can open the lock. With --output, it is otherwise "
            + "saved in the user's data directory."));
        Option<bool> once = verb.Define(Flags.Switch(
            "--once", "Compute every chain once instead of twice. One miscalculation then gives a lock that never opens."));
        Option<bool> twice = verb.Define(new Option<bool>("--twice") { Hidden = true });
        var gpu = GpuFlag.DefineForWork(verb);
        Option<bool> cluster = verb.DefineOptIn(Flags.Switch(
            "--cluster",
            "Compute the chains on the cluster, as secret jobs. Whoever controls one of its nodes or disks can open the lock. "
            + "This needs --output or --progress-file, and no variable sets it."));
        Option<bool> abandon = verb.DefineDiscard(Flags.Switch(
            "--abandon", "Give up the lock that this command began with --cluster: erase its jobs, and delete its progress."));
        return verb.WithAction(async (parsed, cancellation) =>
        {
            var output = OutputFile.Of(parsed);
            ProgressFile? progressFile = ChooseProgressFile(parsed, parsed.GetValue(progressPath), output);
            Validate(parsed, verb, hasProgressFile: progressFile is not null);
            if (parsed.GetValue(abandon))
            {
                if (!parsed.GetValue(cluster))
                {
                    throw new CliException(ExitCode.Usage, "--abandon needs --cluster.");
                }

                using IDisposable abandoned = progressFile!.Claim(ProgressAdvice);
                await AbandonedLock.EraseAsync(parsed, progressFile, cancellation);
                return;
            }

            TimeSpan time = ReadDuration(parsed, duration);
            Copies copies = ReadCopies(parsed, once, twice, cluster);
            byte[] secret = await ReadSecretAsync(parsed, parsed.GetPath(file), cancellation);
            using GpuPool gpus = gpu.Open(parsed, parsed.GetValue(cluster), cancellation);

            // Two locks from the same progress would be encrypted with the same key, which reveals their secrets.
            using IDisposable? claim = progressFile?.Claim(ProgressAdvice);
            LockProgress? progress = progressFile is null ? null : new(progressFile, secret);
            if (output is not null && await TryFinishKilledRunAsync(parsed, secret, time, output, progress!, cancellation))
            {
                return;
            }

            progress?.RequireSameSecret();
            if (output is not null)
            {
                CheckOutput(output, progress!);
            }

            TimeLock created = parsed.GetValue(cluster)
                ? await CreateOnClusterAsync(parsed, secret, time, progress!, cancellation)
                : await CreateLocallyAsync(parsed, secret, time, progress, copies, gpus, cancellation);
            await new LockOutput(parsed, created, output, progress).DeliverAsync(cancellation);
        });
    }

    /// <summary>
    /// Returns the file of <c>--progress-file</c>, or else one that is named after the output's path; null without either flag.
    /// Whoever reads it can open the lock, so it is not kept beside the output, whose folder may be shared.
    /// </summary>
    private static ProgressFile? ChooseProgressFile(ParseResult parsed, string? path, OutputFile? output)
    {
        if (path is not null)
        {
            output?.RequireOtherThan(path);
            return new ProgressFile(path, parsed);
        }

        return output is null ? null : ProgressFile.OfUser($"{ProgressPrefix}{(ulong)TextKey.Of(output.FullPath):x16}", parsed);
    }

    private static void CheckOutput(OutputFile output, LockProgress progress)
    {
        try
        {
            output.Check();
        }
        catch (CliException error) when (File.Exists(progress.ProgressFile.FilePath))
        {
            throw new CliException($"{error.Message} {progress.ResumeAdvice}");
        }
    }

    private static TimeSpan ReadDuration(ParseResult parsed, Option<TimeSpan?> flag)
    {
        if (parsed.GetValue(flag) is not { } duration)
        {
            throw new CliException(ExitCode.Usage, "--for is missing. Specify the time to open the lock, such as --for 1h.");
        }

        if (duration < TimeSpan.FromSeconds(1))
        {
            throw new CliException(ExitCode.Usage, "--for must be at least 1s.");
        }

        return duration;
    }

    private static void Validate(ParseResult parsed, Verb verb, bool hasProgressFile)
    {
        // The verb's opt-in flag is --cluster.
        bool usesCluster = parsed.GetValue(verb.OptIn!);
        if (usesCluster && !hasProgressFile)
        {
            throw new CliException(
                ExitCode.Usage, "--cluster needs --progress-file FILE or -o FILE, so that an interruption loses no work.");
        }

        if (!usesCluster)
        {
            UsageErrors.RejectFlags(parsed, verb.Connection!.All, "needs --cluster");
        }
    }

    /// <summary>A flag overrides a variable.</summary>
    private static Copies ReadCopies(ParseResult parsed, Option<bool> once, Option<bool> twice, Option<bool> cluster)
    {
        if (parsed.IsTyped(once) && parsed.GetValue(once))
        {
            UsageErrors.RejectFlags(parsed, Array.FindAll([twice, cluster], parsed.GetValue), "cannot be used with --once");
            return new Copies(1, IsRequired: true);
        }

        bool isTwice = parsed.GetValue(twice);
        return new Copies(parsed.GetValue(once) && !isTwice ? 1 : 2, IsRequired: isTwice);
    }

    /// <summary>
    /// Completes an earlier run that was killed after it wrote the lock: deletes the progress, and checks that the lock is the
    /// one that this run asks for.
    /// </summary>
    /// <returns>False if the output holds no lock that was made from this progress.</returns>
    private static async Task<bool> TryFinishKilledRunAsync(
        ParseResult parsed,
        byte[] secret,
        TimeSpan duration,
        OutputFile output,
        LockProgress progress,
        CancellationToken cancellation)
    {
        if (WrittenLock.Find(output, progress.ProgressFile) is not { } written)
        {
            return false;
        }

        byte[] locked = await written.ReadSecretAsync(parsed, cancellation);
        output.Persist();
        progress.Delete();
        parsed.WriteNotice($"{output.Name} was already written. Deleted its progress, {progress.ProgressFile.FilePath}.");
        if (!locked.SequenceEqual(secret))
        {
            throw output.Refuse("is the lock of another secret");
        }

        if (written.Lock.Iterations != LockDuration.IterationsPerChain(duration, written.Lock.Chains))
        {
            string original = LockDuration.ToFlag(written.Lock.Iterations, written.Lock.Chains);
            throw output.Refuse($"is a lock with a different --for (it was made with {original})");
        }

        return true;
    }

    private static void BeginSaving(
        ParseResult parsed, ProgressFile progressFile, string state, double fractionDone, string estimate)
    {
        bool resumes = File.Exists(progressFile.FilePath);
        progressFile.SaveInitial(state, ProgressAdvice);
        parsed.WriteNotice(estimate);
        if (resumes)
        {
            progressFile.AnnounceResume(fractionDone);
        }
        else if (progressFile.FindSiblings(ProgressPrefix) is { Length: > 0 } others)
        {
            // The user may expect to resume, after moving the output's folder or choosing another output.
            parsed.WriteNotice($"starting from the beginning. Other outputs have progress in {HumanFormat.List(others)}. To "
                + $"resume one, press Ctrl-C, delete {progressFile.FilePath}, and add --progress-file.");
        }

        if (parsed.OutputPath is not null)
        {
            parsed.WriteNotice($"saving progress in {progressFile.FilePath} until the lock is written. Whoever can read that "
                + "file can open the lock. If interrupted, repeat the command to resume.");
        }
    }

    private static string DescribeOpening(TimeSpan duration, LocalHasher hasher) =>
        $"{HumanFormat.DurationFloor(duration.TotalSeconds)} at 20 million iterations per second, about "
        + $"{HumanFormat.Duration(LockDuration.TotalIterations(duration) / hasher.ChainIterationsPerSecond)} on this machine, "
        + "and less on a faster core";

    private static async Task<TimeLock> CreateOnClusterAsync(
        ParseResult parsed, byte[] secret, TimeSpan duration, LockProgress progress, CancellationToken cancellation)
    {
        ProgressFile progressFile = progress.ProgressFile;
        ClusterLockState? state = null;
        if (progressFile.Read() is { } saved)
        {
            state = ClusterLockState.Parse(saved);
            if (state is null || state.Iterations != LockDuration.IterationsPerChain(duration, state.Count))
            {
                throw progress.Reject();
            }
        }

        using ApiClient api = await ConnectionFlags.ConnectAsync(parsed);
        await PieceBatch.RequireAccessAsync(parsed, api, cancellation);
        (ClusterStatus status, _) = await Retries.ForWait(parsed).RunAsync(() => api.GetStatusAsync(cancellation), cancellation);
        string clusterId = status.ClusterId ?? "";
        if (state is { ClusterId.Length: > 0 } && state.ClusterId != clusterId)
        {
            string exposed = state.Key is null ? "jobs, journals or backups" : "memory or disks";
            string risk = $"{progressFile.FilePath} was begun on another cluster than that of {api.Node}. Whoever can read the "
                + $"first cluster's {exposed} can still open the lock. To start over, delete that file while no command uses it.";
            if (!ConnectionFlags.HasNodeFlag(parsed))
            {
                throw new CliException($"{risk} To continue, specify the cluster with --node.");
            }

            parsed.WriteWarning(risk);
        }

        int count = (int)Math.Clamp(
            LockDuration.TotalIterations(duration) / MinClusterIterations, MinChains, TimeLock.MaxChains);
        state ??= new(CreateStarts(count), LockDuration.IterationsPerChain(duration, count), ClusterLock.QuarantinesOf(status))
        {
            Key = SecretKey.CreateText(),
        };
        state.ClusterId = clusterId;
        var clusterLock = new ClusterLock(parsed, api, state, progressFile);
        double fractionDone = await clusterLock.ReadProgressAsync(cancellation);
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        string estimate = $"a cluster speeds up only a lock's creation. Opening it takes {DescribeOpening(duration, hasher)}.";
        BeginSaving(parsed, progressFile, $"{state}", fractionDone, estimate);
        await clusterLock.RunAsync(status, fractionDone, cancellation);
        return TimeLock.Create(secret, state.Starts, state.Ends, state.Iterations);
    }

    private static async Task<TimeLock> CreateLocallyAsync(
        ParseResult parsed,
        byte[] secret,
        TimeSpan duration,
        LockProgress? progress,
        Copies copies,
        GpuPool gpus,
        CancellationToken cancellation)
    {
        ProgressFile? progressFile = progress?.ProgressFile;
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        LockBuilder state;
        string? saved = progressFile?.Read();
        if (saved is not null)
        {
            state = TryResume(saved, duration, copies) ?? throw progress!.Reject();
            await hasher.UseGpusAsync(gpus, state.Pieces.Count(piece => piece.Left > 0), hasher.EstimateSeconds(state.Pieces));
        }
        else
        {
            double cpuSeconds = copies.Count * LockDuration.TotalIterations(duration) / hasher.FullIterationsPerSecond;
            await hasher.UseGpusAsync(gpus, copies.Count * TimeLock.MaxChains, cpuSeconds);
            state = CreateState(duration, copies.Count, hasher);
        }

        double seconds = hasher.EstimateSeconds(state.Pieces);
        string place = hasher.GpuNames is { } names
            ? $" on {names}, and its file will have about {HumanFormat.Compact(state.Starts.Length * TimeLock.BytesPerChain)}B"
            : "";
        string estimate = $"creating this lock takes about {HumanFormat.Duration(seconds)}{place}.";
        if (progressFile is null && seconds > MaxUnsavedSeconds)
        {
            throw new CliException(
                ExitCode.Usage,
                $"{estimate} Work of over ten minutes needs -o FILE or --progress-file FILE, so that it can be resumed.");
        }

        estimate += $" Opening it takes {DescribeOpening(duration, hasher)}.";
        if (progressFile is null)
        {
            parsed.WriteNotice(estimate);
        }
        else
        {
            BeginSaving(parsed, progressFile, $"{state}", state.Done / state.Total, estimate);
        }

        bool resumesLongWork = saved is not null && seconds > MaxUnsavedSeconds;
        if (resumesLongWork && await FindFasterRestartAsync(parsed, state, seconds, gpus) is { } restart)
        {
            parsed.WriteNotice($"this lock was begun with too few chains to fill a GPU. A new one takes about {restart}. To "
                + $"start over, press Ctrl-C, and delete {progressFile?.FilePath}.");
        }

        if (state.Copies < copies.Count)
        {
            parsed.WriteNotice("this lock was begun with one computation of each chain, and continues that way. One "
                + "miscalculation then gives a lock that never opens, so run 'jobnode burnin' before you delete the secret.");
        }

        Digest512[] ends = await ComputeAsync(state, hasher, progressFile, parsed, cancellation);
        progressFile?.Save($"{state}");
        return TimeLock.Create(secret, state.Starts, ends, state.Iterations);
    }

    /// <summary>Returns the time and the GPUs of a new lock, if that takes under half of the seconds that this one has left.
    /// </summary>
    private static async Task<string?> FindFasterRestartAsync(ParseResult parsed, LockBuilder state, double seconds, GpuPool gpus)
    {
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        await hasher.UseGpusAsync(gpus, state.Copies * TimeLock.MaxChains, seconds);
        double anew = state.Total / hasher.FullIterationsPerSecond;
        return hasher.GpuNames is { } names && anew < seconds / 2 ? $"{HumanFormat.Duration(anew)} on {names}" : null;
    }

    /// <summary>Returns each chain's final digest. A chain whose two results differ is recomputed until a pair agrees.</summary>
    private static async Task<Digest512[]> ComputeAsync(
        LockBuilder state, LocalHasher hasher, ProgressFile? progressFile, ParseResult parsed, CancellationToken cancellation)
    {
        const string Label = "creating the lock";
        try
        {
            return await parsed.WithProgressAsync(Label, state.Total, ComputeAllAsync, showEta: false);
        }
        catch (OperationCanceledException) when (progressFile is not null)
        {
            throw progressFile.SaveOnInterrupt($"{state}", state.Done / state.Total);
        }

        async Task<Digest512[]> ComputeAllAsync(ProgressTask bar)
        {
            int mismatches = 0;
            while (mismatches <= state.Starts.Length)
            {
                await hasher.RunAsync(PieceWork.Of(state), Report, cancellation);
                int restarted = state.RestartMismatched();
                if (restarted == 0)
                {
                    return state.Ends;
                }

                mismatches += restarted;
                hasher.DropGpus();
                progressFile?.Save($"{state}");
                parsed.WriteWarning($"the two results differ for {restarted} of {state.Starts.Length} chains, which must be "
                    + "computed again. Test this machine with 'jobnode burnin' before you delete the secret.");
            }

            string keepWork = progressFile is null ? "" : $" To resume there, move {progressFile.FilePath}, and name it with "
                + "--progress-file.";
            throw new CliException($"this machine miscalculates too often. Create the lock on another one.{keepWork}");

            void Report()
            {
                hasher.UpdateProgress(bar, Label, state.Done);
                progressFile?.SaveIfDue(() => $"{state}");
            }
        }
    }

    private static LockBuilder CreateState(TimeSpan duration, int copies, LocalHasher hasher)
    {
        // A multiple of the CPU's lanes lets them all finish together. A GPU has so many that both copies share them.
        int lanes = hasher.TotalLanes;
        int count = hasher.GpuNames is null
            ? (MinChains + lanes - 1) / lanes * lanes
            : Math.Clamp((lanes + copies - 1) / copies, MinChains, TimeLock.MaxChains);
        return new LockBuilder(CreateStarts(count), LockDuration.IterationsPerChain(duration, count), copies);
    }

    private static Digest512[] CreateStarts(int count) =>
        [.. Crypto.GetRandomBytes(count * Digest512.SizeBytes).Chunk(Digest512.SizeBytes).Select(start => Digest512.From(start))];

    /// <summary>Returns null if the progress is corrupt or was saved with different parameters.</summary>
    private static LockBuilder? TryResume(string saved, TimeSpan duration, Copies copies)
    {
        if (LockBuilder.Parse(saved) is not { } state)
        {
            return null;
        }

        bool hasSameCopies = !copies.IsRequired || copies.Count == state.Copies;
        bool hasSameDuration = state.Iterations == LockDuration.IterationsPerChain(duration, state.Starts.Length);
        return hasSameCopies && hasSameDuration ? state : null;
    }

    private static async Task<byte[]> ReadSecretAsync(ParseResult parsed, string file, CancellationToken cancellation)
    {
        if (file == "-")
        {
            parsed.WarnIfShellCorrupts(StandardStream.Input);
        }

        if (file == "-" && !Console.IsInputRedirected)
        {
            throw new CliException(ExitCode.Usage, "specify the secret's file, or redirect standard input: <key.txt");
        }

        try
        {
            // Pipe reads ignore cancellation.
            byte[] secret = await Task.Run(() => TextFile.ReadBytes(file, FileLimit.Secret), cancellation)
                .WaitAsync(cancellation);
            if (IsBlank(secret))
            {
                throw new CliException(
                    ExitCode.Usage,
                    "there is no secret: the file or standard input is empty, or has only white space or a byte order mark.");
            }

            return secret;
        }
        catch (FileContentException error)
        {
            throw new CliException(ExitCode.Usage, error.Message);
        }
    }

    /// <summary>A shell ends a text with a line break in ASCII, even if the text's byte order mark says UTF-16.</summary>
    private static bool IsBlank(byte[] secret) => new[] { secret, secret[Ascii.TrimEnd(secret)] }
        .Any(bytes => TextFile.Decode(bytes).All(character => char.IsWhiteSpace(character) || character == '\uFEFF'));

    /// <param name="Count">How often a new lock computes each chain.</param>
    /// <param name="IsRequired">Whether a lock in progress must have begun with that number.</param>
    private readonly record struct Copies(int Count, bool IsRequired);
}
