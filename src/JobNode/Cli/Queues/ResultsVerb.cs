using System.CommandLine;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode results</c>: prints every result of a batch, and fails unless the list is complete.</summary>
internal sealed class ResultsVerb(ParseResult parsed, ApiClient client, JobSelection selection)
{
    /// <summary>About 250 KB, so that a page arrives within the request timeout on a slow link.</summary>
    private const int PageSize = 1000;

    private readonly Sums _output = new(parsed);
    private readonly string? _outputFile = InputFiles.IdentityOf(StandardStream.Output);
    private readonly string _directory = InputFiles.IdentityOf("."u8.ToArray()) ?? Path.GetFullPath("/");

    /// <summary>A hash of the first result for each hash of a path, since a batch may have millions.</summary>
    private readonly Dictionary<ulong, ulong> _resultsByPath = [];

    private readonly List<string> _warnings = [];
    private readonly List<string> _missing = [];
    private readonly List<string> _unpulled = [];
    private JobSelection _selection = selection;
    private long _listed;
    private long _pending;

    public static Verb Create()
    {
        var verb = new Verb(
            "results",
            "Print every result of a batch, as sha512sum would.",
            "jobnode results --batch photos >sums         # any number of times",
            "jobnode wait --batch night && jobnode results --batch night --pull >sums");
        SelectionFlags selection = new SelectionFlags(verb)
            .WithBatch(
                "The batch. Its results are printed in the order sent, whether or not they were pulled. If any is missing, the "
                + "command names it and fails.",
                isRequired: true)
            .WithClients("Only results");
        Option<bool> pull = verb.Define(PullFlag());
        verb.DefineJson("Print a line of JSON per result: {\"id\", \"name\", \"state\", \"result\", \"iterations\", "
            + "\"hash\"}.");
        return verb.WithApiAction((parsed, client, cancellation) =>
            new ResultsVerb(parsed, client, selection.Read(parsed)).RunAsync(parsed.GetValue(pull), cancellation));
    }

    public static Option<bool> PullFlag() => Flags.Switch(
        "--pull", "Once the results are printed, take them out of the queue. They stay readable until they expire.");

    /// <summary>Takes results out of the queue. Any that were pulled before are ignored.</summary>
    public static async Task PullAsync(
        ParseResult parsed, ApiClient client, IEnumerable<string> ids, CancellationToken cancellation)
    {
        try
        {
            foreach (string[] chunk in ids.Chunk(Limits.MaxJobsPerCommand))
            {
                string json = JsonSerializer.Serialize([.. chunk], ApiJson.Default.ListString);
                await parsed.RetryAsync(
                    () => client.SendAsync(HttpMethod.Post, "/ack", cancellation, body: new StringContent(json)), cancellation);
            }
        }
        catch (CliException failure)
        {
            throw new CliException(failure.Code, $"the results were printed, but not all were pulled. {failure.Message}");
        }
    }

    private async Task<int> RunAsync(bool pulls, CancellationToken cancellation)
    {
        await client.ConnectAsync(cancellation);
        var scope = new JobScope(parsed, client, _selection);
        _selection = await parsed.RetryAsync(() => scope.FixAsync(cancellation), cancellation);
        ResultPage? page = null;
        do
        {
            string cursor = page is null ? "" : $"&cursor={page.NextCursor}";
            page = await parsed.RetryAsync(() => ReadPageAsync(cursor, cancellation), cancellation);
            scope.WarnOfOtherClients();
            foreach (ListedResult job in page.Jobs)
            {
                Add(job);
            }

            _output.Flush();
        }
        while (page.NextCursor is not null);
        parsed.WriteNotices(_warnings);
        parsed.WriteNotices(_missing);
        if (pulls)
        {
            await PullAsync(parsed, client, _unpulled, cancellation);
        }

        // Also fails if there is no such batch, which GET /results lists as empty.
        BatchView whole = await parsed.RetryAsync(
            () => Batches.ReadAsync(client, _selection.MayHideOthers ? _selection.OfAllClients : _selection, cancellation),
            cancellation);
        if (_selection.MayHideOthers && whole.Owners?.Count > 1 && whole.Total > _listed + page.Expired)
        {
            parsed.WriteNotice("other clients have jobs in this batch too; --all-clients would include them.");
        }

        long expired = page.Expired;
        string[] reasons =
        [
            .. _missing.Count > 0 ? [$"See the {HumanFormat.Count(_missing.Count, "job")} above."] : Array.Empty<string>(),
            .. expired > 0
                ? [$"{HumanFormat.Count(expired, "job has", "jobs have")} expired (--retention): repeat the enqueue command."]
                : Array.Empty<string>(),
            .. Batches.DescribeSenders(page.Senders, _selection.Batch!, _selection),
            .. _pending > 0 && page.Senders?.Any(sender => sender.Stopped) != true
                ? [$"To wait for the batch, run: jobnode wait{_selection.AsFlags}"]
                : Array.Empty<string>(),
        ];
        return reasons.Length == 0 ? 0 : throw new CliException($"the list is incomplete. {string.Join(' ', reasons)}");
    }

    private Task<ResultPage> ReadPageAsync(string cursor, CancellationToken cancellation) => client.GetAsync(
        _selection.AppendTo($"/results?limit={PageSize}{cursor}"),
        ApiJson.Default.ResultPage,
        cancellation,
        _selection.PrefersOwnJobs);

    private void Add(ListedResult job)
    {
        _listed++;
        string subject = job.Name is null ? $"job {job.Id}" : $"{job.Name} (job {job.Id})";
        if (job.Result is null)
        {
            _pending += job.State == JobStates.Cancelled ? 0 : 1;
            _missing.Add($"{subject} {(job.State == JobStates.Cancelled ? "was cancelled" : "is not finished yet")}.");
            return;
        }

        if (job.State == JobStates.Completed)
        {
            _unpulled.Add(job.Id);
        }

        if (parsed.AsJson)
        {
            _output.AddLine(JsonSerializer.Serialize(job, ApiJson.Default.ListedResult));
        }
        else if (job.Name is not null && Path.GetFileName(job.Name.AsSpan()).SequenceEqual(Path.GetFileName(_outputFile))
            && InputFiles.IdentityOf(StoredName.Unescape(job.Name)) == _outputFile)
        {
            _warnings.Add($"{job.Name} was skipped, because this command writes to it.");
        }
        else
        {
            _output.AddJob(job.Result, job.Name, job.Id);
        }

        if (Sums.WarnOfShortened(job.Name) is { } warning)
        {
            _missing.Add(warning);
        }
        else if (job.Name is not null && HasOtherResult(job.Name, job.Result))
        {
            _warnings.Add($"{job.Name} has two different results: it was sent again after a change, or with other settings. The "
                + "later line is the newer one.");
        }
    }

    private bool HasOtherResult(string name, string result)
    {
        ulong path = Hash(Path.GetFullPath(name, _directory));
        return !_resultsByPath.TryAdd(path, Hash(result)) && _resultsByPath[path] != Hash(result);

        static ulong Hash(string text) => XxHash3.HashToUInt64(MemoryMarshal.AsBytes(text.AsSpan()));
    }
}
