namespace JobNode.Api.Parsing;

/// <summary>
/// The parameter "run". A client chooses a random ID, and gets it back as ID@CLIENT. Without a token, that suffix names the
/// client in place of its address, so a run stays one run if the address changes. The state machine checks the name.
/// </summary>
/// <param name="Key">Depends on the caller's token, so nobody can reach the runs of another token.</param>
/// <param name="Client">The owner of the run's jobs.</param>
internal readonly record struct RunId(UInt128 Key, string Client)
{
    private const char Separator = '@';
    private const int MaxLength = 512;

    public static RunId Parse(string text, Caller caller)
    {
        string[] parts = text.Split(Separator, 2);
        if (parts[0].Length == 0 || text.Length > MaxLength)
        {
            throw new ProblemException(Problems.NameInvalid(
                "\"run\" must be a random ID, such as a UUID, to begin a run. After that, send the \"run\" of the response."));
        }

        bool namesClient = caller.Token is null && parts.Length == 2 && parts[1].Length > 0;
        return new RunId(StoredKeys.OfRun(parts[0], caller.Token?.Name), namesClient ? parts[1] : caller.Name);
    }

    /// <summary>Returns the text that continues the run which <paramref name="text"/> began.</summary>
    public static string Format(string text, string client) => $"{text.Split(Separator)[0]}{Separator}{client}";
}
