using System.Globalization;
using JobNode.Settings.Text;

namespace JobNode.Api.Proxying;

/// <summary>
/// Records what a request that runs on the leader has done so far. A write may take many commands, and start again on the next
/// leader, so neither its last error nor its last attempt tells the client the truth.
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
            progress = new WriteProgress();
            http.Features.Set(progress);
        }

        return progress;
    }

    /// <summary>Records a committed step that changed some items, such as 12, "job" and "cancelled".</summary>
    public void Add(long count, string noun, string verb)
    {
        if (count > 0)
        {
            Count += count;
            MayHaveEffect = true;
            string subject = HumanFormat.Count(Count, $"{noun} was", $"{noun}s were");
            _done = $"{subject} {verb}";
        }
    }

    /// <summary>Records that a pause rule has changed. If jobs were changed too, the message reports those instead.</summary>
    public void AddRule(string clause)
    {
        MayHaveEffect = true;
        if (Count == 0)
        {
            _done = clause;
        }
    }

    /// <summary>Returns a problem that does not deny or hide what was done.</summary>
    public Problem Explain(Problem problem)
    {
        if (!MayHaveEffect)
        {
            return problem;
        }

        if (problem.Status == StatusCodes.Status503ServiceUnavailable)
        {
            return Problems.OutcomeUnknown(_done);
        }

        if (_done.Length == 0)
        {
            return problem.WithSentence("An earlier attempt was interrupted, and may have taken effect.");
        }

        return problem.WithSentence($"Before that, {_done}.");
    }

    public string ToHeader() => MayHaveEffect ? $"{Count} {Uri.EscapeDataString(_done)}" : Nothing;

    /// <summary>Adopts the progress that another node reports, which includes whatever it was told.</summary>
    public void ReadHeader(string value)
    {
        string[] words = value.Split(' ', 2);
        if (long.TryParse(words[0], CultureInfo.InvariantCulture, out long count))
        {
            MayHaveEffect = true;
            Count = count;
            _done = words.Length > 1 ? Uri.UnescapeDataString(words[1]) : "";
        }
    }
}
