using JobNode.Jobs.Text;

namespace JobNode.Jobs.Queries;

/// <summary>
/// Matches a substring of a job's name, or a suffix of its ID. Case is ignored. Text without accents also finds names with them,
/// so "muller" finds "Müller", but not the other way around.
/// </summary>
internal sealed class JobSearch
{
    private readonly string _text;

    /// <summary>The text in NFD, as in macOS file names.</summary>
    private readonly string _decomposed;

    private readonly (UInt128 Digits, UInt128 Mask) _idSuffix;

    public JobSearch(string text)
    {
        _text = UnicodeNfc.Compose(text);
        _decomposed = UnicodeNfc.Decompose(_text);
        _idSuffix = JobId.ParseSuffix(_text);
    }

    public bool MatchesId(UInt128 id) => _idSuffix.Mask != 0 && (id & _idSuffix.Mask) == _idSuffix.Digits;

    /// <param name="name">A job's name. The search may overwrite it.</param>
    public bool MatchesName(Span<char> name)
    {
        if (Contains(name, _text))
        {
            return true;
        }

        if (System.Text.Ascii.IsValid(name))
        {
            return false;
        }

        return Contains(name, _decomposed) || Contains(UnicodeNfc.RemoveAccents(name), _text);
    }

    private static bool Contains(ReadOnlySpan<char> name, string text) => name.Contains(text, StringComparison.OrdinalIgnoreCase);
}
