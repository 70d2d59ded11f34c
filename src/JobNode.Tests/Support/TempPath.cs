namespace JobNode.Tests.Support;

/// <summary>
/// A new, empty file or directory that only its owner can use. Disposal deletes it, unless the test already has. It converts to
/// its path wherever a string is expected.
/// </summary>
internal sealed class TempPath : IDisposable
{
    private TempPath(string fullName) => FullName = fullName;

    public string FullName { get; }

    public static implicit operator string(TempPath path) => path.FullName;

    public static TempPath CreateFile() => new(Path.GetTempFileName());

    public static TempPath CreateDirectory() => new(Directory.CreateTempSubdirectory("jobnode").FullName);

    /// <summary>Creates a directory whose path is rewritten by <paramref name="spell"/>, for example without links.</summary>
    public static TempPath CreateDirectory(Func<string, string> spell) => new(spell(CreateDirectory()));

    public override string ToString() => FullName;

    public void Dispose()
    {
        if (Directory.Exists(FullName))
        {
            Directory.Delete(FullName, recursive: true);
        }
        else
        {
            File.Delete(FullName);
        }
    }
}
