namespace JobNode.Transport;

/// <summary>Keeps the last good list of the machine's addresses. A failure to list them does not mean that they are gone.
/// </summary>
internal sealed class AddressCache(Func<string[]> list, TimeProvider time)
{
    public static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(2);

    /// <summary>Serializes the listings, so that an older one never replaces a newer one.</summary>
    private readonly Lock _lock = new();
    private string[] _hosts = [];
    private long? _listedAt;

    /// <summary>Why the last listing has failed, or null.</summary>
    public string? Failure { get; private set; }

    /// <returns>Empty if no listing has ever succeeded.</returns>
    public string[] Get(TimeSpan maxAge)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_listedAt is { } listedAt && time.GetElapsedTime(listedAt) < maxAge)
        {
            return _hosts;
        }

        try
        {
            _hosts = list();
            Failure = null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // .NET throws several undocumented types here.
            Failure = error.Message.TrimEnd('.');
        }

        _listedAt = time.GetTimestamp();
        return _hosts;
    }
}
