using System.CommandLine;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode results</c>: prints every result of a batch, and fails unless the list is complete.</summary>
internal sealed class ResultsVerb(ParseResult parsed, ApiClient api, JobSelection selection, ProofSaver proofs)
{
    /// <summary>A page has about 250 KB, so that it arrives within the request timeout on a slow link.</summary>
    private const int PageSize = 1000;

    private const int MaxNamedPending = 2;

    private readonly SumWriter _output = new(parsed);
    private readonly string? _outputFile = InputFiles.IdentityOf(StandardStream.Output);
    private readonly string _directory = InputFiles.IdentityOf("."u8.ToArray()) ?? Path.GetFullPath("/");

    /// <summary>The first result for each path. Both are stored as hashes, since a batch may have millions.</summary>
    private readonly Dictionary<ulong, ulong> _resultsByPath = [];

    private readonly List<string> _warnings = [];
    private readonly List<string> _missing = [];
    private readonly List<string?> _shortened = [];
    private readonly List<string> _unpulled = [];
    private JobSelection _selection = selection;
    private string? _firstAmbiguousName;
    private long _ambiguousNames;
    private long _listed;
    private long _pending;
    private bool _hasCancelled;
    private bool _hasLostProof;

    /// <summary>Any unpulled result with a proof, and any pulled one.</summary>
    private ProvedResult _unpulledProof;
    private ProvedResult _pulledProof;

    public static Verb Create()
    {
        var verb = new Verb(
            "results",
            "Print every result of a batch, as sha512sum would.",
            "jobnode results --batch photos >sums         # any number of times",
            "jobnode results --batch night-2027-01-31 --pull >night-2027-01-31.sums");
        SelectionFlags selection = new SelectionFlags(verb)
            .WithBatch(
                "The batch. Its results are printed in the order sent, whether or not they were pulled. If any is missing, the "
                + "command says so and fails.",
                isRequired: true)
            .WithClients("Only results");
        Option<bool> pull = verb.Define(PullFlag());
        Option<string?> directory = verb.Define(ProofSaver.Flag());
        verb.DefineJson("Print a line of JSON per result: {\"id\", \"name\", \"state\", \"result\", \"iterations\", "
            + "\"hash\"}.");
        return verb.WithApiAction((parsed, api, cancellation) =>
            new ResultsVerb(parsed, api, selection.Read(parsed), new ProofSaver(parsed, api, parsed.GetValue(directory)))
                .RunAsync(parsed.GetValue(pull), cancellation));
    }

    public static Option<bool> PullFlag() => Flags.Switch(
        "--pull",
        "If the list is complete, take its results and the superseded ones out of the queue. They stay readable until they "
        + "expire.");

    /// <summary>Takes results out of the queue. Any that were pulled before are ignored.</summary>
    public static async Task PullAsync(
        ParseResult parsed, ApiClient api, IEnumerable<string> ids, CancellationToken cancellation)
    {
        try
        {
            foreach (string[] chunk in ids.Chunk(Limits.MaxJobsPerCommand))
            {
                string json = JsonSerializer.Serialize([.. chunk], ApiJson.Default.ListString);
                await parsed.RetryAsync(
                    () => api.SendAsync(HttpMethod.Post, "/ack", cancellation, body: new StringContent(json)), cancellation);
            }
        }
        catch (JobNodeException failure)
        {
            throw new CliException(failure.Code, $"the results were printed, but not all were pulled. {failure.Explanation}");
        }
    }

    private async Task<int> RunAsync(bool pulls, CancellationToken cancellation)
    {
        await api.ConnectAsync(cancellation);
        var scope = new JobScope(parsed, api, _selection);
        _selection = await parsed.RetryAsync(() => scope.FixAsync(cancellation), cancellation);
        ResultPage? page = null;
        do
        {
            string cursor = page is null ? "" : $"&cursor={page.NextCursor}";
            page = await parsed.RetryAsync(() => ReadPageAsync(cursor, cancellation), cancellation);
            scope.WarnOfOtherClients();
            await PrintAsync(page, cancellation);
        }
        while (page.NextCursor is not null);

        parsed.WriteNotices(_warnings);
        DescribeContent(page);
        proofs.WarnOfExpiry([_pulledProof], _selection);
        parsed.WriteNotices(_missing);

        // This read also fails if there is no such batch, which GET /results lists as empty.
        JobSelection wholeBatch = _selection.MayHideOthers ? _selection.OfAllClients : _selection;
        BatchView whole = await parsed.RetryAsync(() => Batches.ReadAsync(api, wholeBatch, cancellation), cancellation);
        bool hasJobsOfOthers = whole.Owners?.Count > 1 && whole.Total > _listed + page.Expired;
        if (_selection.MayHideOthers && hasJobsOfOthers)
        {
            parsed.WriteNotice("other clients have jobs in this batch too; --all-clients would include them.");
        }

        List<string> gaps = DescribeGaps(page);
        if (gaps.Count > 0)
        {
            string consequence = pulls ? ", so nothing was pulled" : "";
            throw new CliException($"the list is incomplete{consequence}. {string.Join(' ', gaps)}");
        }

        if (pulls)
        {
            await PullAsync(parsed, api, _unpulled, cancellation);
            proofs.WarnOfExpiry([_unpulledProof], _selection);
            if (whole.Superseded > 0)
            {
                await SupersededResults.PullAsync(parsed, api, _selection, proofs, cancellation);
            }
        }

        return 0;
    }

    /// <summary>Saves the proofs first, so that no line lacks its own.</summary>
    private async Task PrintAsync(ResultPage page, CancellationToken cancellation)
    {
        HashSet<ProvedResult> expired =
            await proofs.SaveUnexpiredAsync(page.Jobs.Where(job => job.Result is not null).Select(ProvedResult.Of), cancellation);
        foreach (ListedResult job in page.Jobs)
        {
            _listed++;
            if (expired.Contains(ProvedResult.Of(job)))
            {
                _hasLostProof = true;
                _missing.Add($"{job.Name}{(job.Name is null ? "" : ": ")}{ProvedResult.Of(job).ExpiryMessage}");
            }
            else
            {
                Add(job);
            }
        }

        _output.Flush();
    }

    /// <summary>Says what the list has besides its last run, and what it has dropped.</summary>
    private void DescribeContent(ResultPage last)
    {
        const string Remedy = "For a list of one run, send all that it should have with 'enqueue --replace'.";
        if (_firstAmbiguousName is not null)
        {
            string others = _ambiguousNames > 1 ? $" ({_ambiguousNames} lines repeat a name like this)" : "";
            parsed.WriteNotice($"{_firstAmbiguousName} has two different results{others}: the list mixes runs with other "
                + "settings or contents. The later line was sent last.");
        }

        if (last.LastRun is not null)
        {
            parsed.WriteNotice($"the list has {last.LastRun}. {Remedy}");
        }
        else if (last.Mixed == true)
        {
            parsed.WriteNotice($"the list mixes several runs, so it may have files that have since been deleted. {Remedy}");
        }

        if (last.Collected > 0)
        {
            parsed.WriteNotice($"the list no longer has {HumanFormat.Count(last.Collected, "expired result")} that you pulled "
                + "with earlier lists.");
        }
    }

    /// <summary>Says why the list is incomplete, if it is.</summary>
    private List<string> DescribeGaps(ResultPage last)
    {
        const string Resend = "send those files again or, for jobs without a file, use a new batch or 'enqueue --replace'.";
        IReadOnlyList<SenderView> senders = last.Senders ?? [];
        List<string> gaps = [];
        if (_pending > 0)
        {
            gaps.Add($"{HumanFormat.Count(_pending, "job is", "jobs are")} not finished yet.");
        }

        if (_hasCancelled)
        {
            gaps.Add($"To replace the cancelled jobs, {Resend}");
        }

        if (_hasLostProof)
        {
            gaps.Add($"To replace the expired proofs, {Resend}");
        }

        if (last.Expired > 0)
        {
            gaps.Add($"{HumanFormat.Count(last.Expired, "job has", "jobs have")} expired (--retention): {Resend}");
        }

        if (last.Suspect is not null)
        {
            gaps.Add(last.Suspect);
        }

        gaps.AddRange(Batches.DescribeSenders(senders, _selection.Batch!, _selection));
        bool isInProgress = _pending > 0 || senders.Count > 0;
        bool hasStoppedSender = senders.Any(sender => sender.Stopped);
        if (isInProgress && !hasStoppedSender)
        {
            gaps.Add($"To wait for the batch, run: jobnode wait{_selection.AsFlags}");
        }

        if (gaps.Count == 0 && last.Complete == false)
        {
            gaps.Add("The batch changed while it was read: repeat this command.");
        }

        if (_shortened.Count > 0)
        {
            gaps.AddRange(SumWriter.WarnOfShortened(_shortened));
            gaps.Add("For whole paths, repeat the 'enqueue' command with --wait, or send the folder by a shorter path.");
        }

        return gaps;
    }

    private Task<ResultPage> ReadPageAsync(string cursor, CancellationToken cancellation) => api.GetAsync(
        _selection.AppendTo($"/results?limit={PageSize}{cursor}"),
        ApiJson.Default.ResultPage,
        cancellation,
        _selection.PrefersOwnJobs);

    private void Add(ListedResult job)
    {
        if (job.Result is null)
        {
            AddMissing(job);
            return;
        }

        if (job.State == JobStates.Completed)
        {
            _unpulled.Add(job.Id);
        }

        if (job is { Proof: true, State: JobStates.Pulled })
        {
            _pulledProof = ProvedResult.Of(job);
        }
        else if (job.Proof)
        {
            _unpulledProof = ProvedResult.Of(job);
        }

        if (parsed.AsJson)
        {
            _output.AddLine(JsonSerializer.Serialize(job, ApiJson.Default.ListedResult));
        }
        else if (job.Name is not null && IsOutputFile(job.Name))
        {
            _warnings.Add($"{job.Name} was skipped, because this command writes to it.");
        }
        else
        {
            _output.AddJob(job.Result, job.Name, job.Id);
        }

        if (StoredName.IsShortened(job.Name))
        {
            _shortened.Add(job.Name);
        }
        else if (job.Name is not null)
        {
            CheckForOtherResult(job.Name, job.Result);
        }
    }

    /// <summary>Records a job without a result. The notices name every cancelled job, but only the first pending ones.</summary>
    private void AddMissing(ListedResult job)
    {
        if (job.State == JobStates.Cancelled)
        {
            _hasCancelled = true;
            _missing.Add($"{NameOf(job)} was cancelled.");
            return;
        }

        _pending++;
        if (_pending <= MaxNamedPending)
        {
            _missing.Add($"{NameOf(job)} is not finished yet.");
        }
    }

    private static string NameOf(ListedResult job) => job.Name is null ? $"job {job.Id}" : $"{job.Name} (job {job.Id})";

    private bool IsOutputFile(string name)
    {
        if (_outputFile is null)
        {
            return false;
        }

        // Comparing the names first spares most jobs a visit to the file system.
        bool hasSameFileName = Path.GetFileName(name.AsSpan()).SequenceEqual(Path.GetFileName(_outputFile));
        return hasSameFileName && InputFiles.IdentityOf(StoredName.Unescape(name)) == _outputFile;
    }

    /// <summary>Remembers the first result of each path, and counts the later ones that differ from it.</summary>
    private void CheckForOtherResult(string name, string result)
    {
        ulong path = Hash(Path.GetFullPath(name, _directory));
        ulong resultHash = Hash(result);
        bool isFirst = _resultsByPath.TryAdd(path, resultHash);
        if (!isFirst && _resultsByPath[path] != resultHash)
        {
            _firstAmbiguousName ??= name;
            _ambiguousNames++;
        }

        static ulong Hash(string text) => XxHash3.HashToUInt64(MemoryMarshal.AsBytes(text.AsSpan()));
    }
}
