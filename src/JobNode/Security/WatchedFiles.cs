using JobNode.Storage;

namespace JobNode.Security;

/// <summary>
/// A value that is read from files, and read again when they change. The files are checked when the value is used, at most
/// once a second. If reading the new ones throws an <see cref="IOException"/>, its message is logged and the old value stays.
/// </summary>
internal sealed partial class WatchedFiles<T>(
    string subject, string[] paths, Func<T> read, TimeProvider time, ILogger logger)
    where T : class
{
    private readonly Lock _lock = new();

    // Taken before the files are read, so that a change in between is noticed next time.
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
            // A certificate and its key are replaced one after the other. So keep trying, but log only once.
            if (fingerprint != _invalidFingerprint)
            {
                _invalidFingerprint = fingerprint;
                LogUnusable(subject, error.Message);
            }
        }
    }

    private static string FingerprintOf(string[] paths) => string.Join('|', paths.Select(UnixFile.FingerprintOf));

    [LoggerMessage(5002, LogLevel.Information, "now using the changed {Subject}", EventName = "LogRead")]
    private partial void LogRead(string subject);

    [LoggerMessage(5003, LogLevel.Warning, "the changed {Subject} cannot be used, so the old one stays in use: {Reason}",
        EventName = "LogUnusable")]
    private partial void LogUnusable(string subject, string reason);
}
