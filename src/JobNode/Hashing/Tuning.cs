namespace JobNode.Hashing;

internal static class Tuning
{
    public static readonly int Window = Read("X_WINDOW", 8192), Ready = Read("X_READY", 4096), Ratio = Read("X_RATIO", 100);
    public static readonly int Delay = Read("X_DELAY", 16), Drain = Read("X_DRAIN", 12), Inline = Read("X_INLINE", 15);

    private static int Read(string name, int fallback) =>
        int.TryParse(Environment.GetEnvironmentVariable(name), out int value) ? value : fallback;
}
