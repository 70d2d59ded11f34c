using JobNode.Platform;

namespace JobNode.Security;

/// <summary>
/// A value that is loaded from files and reloaded when they change. The files are checked on access, at most once a second. If a
/// reload throws an <see cref="IOException"/>, the error is logged and the previous value is kept.
/// </summary>
internal sealed partial class WatchedFiles<T>(
    string subject, string[] paths, Func<T> read, TimeProvider time, ILogger logger)
    where T : class
{
    private readonly Lock _lock = new();

    // The fingerprint is taken before the files are read, so that a concurrent change is caught by the next check.
    private string _fingerprint = FingerprintOf(paths);
    private volatile T _value = read();
    private string? _invalidFingerprint;
    private long _checkedAt = time.GetTimestamp();

    public T Current
    {
        get
        {
            if (time.GetElapsedTime(Volatile.Read(ref _checkedAt)).TotalSeconds >= 1 && _lock.TryEnter())
            {
                try
                {
                    ReloadIfChanged();
                }
                finally
                {
                    _lock.Exit();
                }
            }

            return _value;
        }
    }

    private void ReloadIfChanged()
    {
        Volatile.Write(ref _checkedAt, time.GetTimestamp());
        string fingerprint = "";
        try
        {
            fingerprint = FingerprintOf(paths);
            if (fingerprint == _fingerprint)
            {
                return;
            }

            _value = read();
            _fingerprint = fingerprint;
            LogRead(subject);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // A certificate and its key are not replaced atomically, so keep retrying, but log only once.
            if (fingerprint != _invalidFingerprint)
            {
                _invalidFingerprint = fingerprint;
                LogUnusable(subject, error.Message);
            }
        }
    }

    /// <summary>Follows symlinks, because Kubernetes and Nix update files by swapping them.</summary>
    private static string FingerprintOf(string[] paths) => string.Join('|', paths.Select(FileSystem.Current.Stat));

    [LoggerMessage(5002, LogLevel.Information, "Reloaded the changed {Subject}", EventName = "LogRead")]
    private partial void LogRead(string subject);

    [LoggerMessage(5003, LogLevel.Warning, "Cannot reload the {Subject}, so the old one stays in use: {Reason}",
        EventName = "LogUnusable")]
    private partial void LogUnusable(string subject, string reason);
}
