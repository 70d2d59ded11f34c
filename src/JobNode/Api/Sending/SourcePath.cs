using JobNode.Client.Api;

namespace JobNode.Api.Sending;

/// <summary>Reads a source as the path that the CLI and the libraries send: /photos, /photos/1.jpg or /photos/*.jpg.</summary>
internal sealed class SourcePath(string source)
{
    /// <summary>The source's directory, with its trailing slash. It is empty if the source is not a path.</summary>
    private readonly string _directory = source[..(source.LastIndexOf('/') + 1)];

    /// <summary>A client reports a wildcard whenever its arguments are all that one matches, even if they were typed.</summary>
    public bool IsWildcard => _directory.Length > 0 && source.AsSpan(_directory.Length).StartsWith('*');

    /// <summary>Lists the wildcards of which this source may be the only match: /photos/* and /photos/*.jpg.</summary>
    /// <param name="prefers">Whether the client has sent a preference. Only the client can see the other matches.</param>
    public IEnumerable<string> FindWildcards(Predicate<string> prefers)
    {
        if (_directory.Length == 0 || IsWildcard || prefers(ApiHeaders.OthersWithExtension))
        {
            yield break;
        }

        if (!prefers(ApiHeaders.OthersInDirectory))
        {
            yield return $"{_directory}*";
        }

        if (Path.HasExtension(source))
        {
            yield return $"{_directory}*{Path.GetExtension(source)}";
        }
    }

    /// <summary>
    /// Removes the directory from the name of one of a wildcard's files, so that inbox/a, ./a and /data/ana/inbox/a are all a. A
    /// name that leads there through a symbolic link keeps its directory.
    /// </summary>
    public ReadOnlySpan<char> RelativeName(ReadOnlySpan<char> name)
    {
        name = TrimDots(name);

        // The name may start with any tail of the directory: data/ana/inbox/, ana/inbox/ or inbox/.
        ReadOnlySpan<char> tail = _directory.AsSpan().TrimStart('/');
        while (!tail.IsEmpty)
        {
            if (name.StartsWith(tail, StringComparison.Ordinal))
            {
                return TrimDots(name[tail.Length..]);
            }

            tail = tail[(tail.IndexOf('/') + 1)..];
        }

        return name;
    }

    private static ReadOnlySpan<char> TrimDots(ReadOnlySpan<char> name)
    {
        while (name is ['/', ..] or ['.', '/', ..] or ['.', '.', '/', ..])
        {
            name = name[(name.IndexOf('/') + 1)..];
        }

        return name;
    }
}
