using System.Globalization;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>
/// What a request that runs on the leader has done so far. A write may take many commands, and start again on the next leader,
/// so neither its last error nor its last attempt tells the client the truth.
/// </summary>
internal sealed class WriteProgress
{
    /// <summary>Carries the progress with a forwarded write, and back.</summary>
    public const string Header = "Jobnode-Progress";

    private const string Nothing = "none";

    /// <summary>A clause such as "12 jobs were cancelled"; empty if no effect is certain.</summary>
    private string _done = "";

    /// <summary>False only if the request is certain to have had no effect.</summary>
    public bool MayHaveEffect { get; set; }

    /// <summary>The number of items that are known to be changed, by all attempts.</summary>
    public long Count { get; private set; }

    public static WriteProgress Of(HttpContext http)
    {
        if (http.Features.Get<WriteProgress>() is not { } progress)
        {
            http.Features.Set(progress = new WriteProgress());
        }

        return progress;
    }

    /// <summary>Records a committed step that changed some items, such as 12, "job" and "cancelled".</summary>
    public void Add(long count, string noun, string verb)
    {
        if (count > 0)
        {
            Count += count;
            Add($"{HumanFormat.Count(Count, $"{noun} was", $"{noun}s were")} {verb}");
        }
    }

    /// <summary>Records that a pause rule has changed. If jobs were changed too, the message reports those instead.</summary>
    public void AddRule(string clause) => Add(Count == 0 ? clause : _done);

    /// <summary>Returns a problem that does not deny or hide what was done.</summary>
    public Problem Explain(Problem problem) => !MayHaveEffect ? problem
        : problem.Status == StatusCodes.Status503ServiceUnavailable ? Problems.OutcomeUnknown(_done)
        : problem.WithSentence(
            _done.Length == 0 ? "An earlier attempt was interrupted, and may have taken effect." : $"Before that, {_done}.");

    public string ToHeader() => MayHaveEffect ? $"{Count} {Uri.EscapeDataString(_done)}" : Nothing;

    /// <summary>Adopts the progress that another node reports, which includes whatever it was told.</summary>
    public void ReadHeader(string value)
    {
        string[] words = value.Split(' ', 2);
        if (long.TryParse(words[0], CultureInfo.InvariantCulture, out long count))
        {
            (MayHaveEffect, Count, _done) = (true, count, words.Length > 1 ? Uri.UnescapeDataString(words[1]) : "");
        }
    }

    private void Add(string clause) => (MayHaveEffect, _done) = (true, clause);
}
