namespace JobNode.Soak;

/// <summary>Another program on a voter's disk, which slowly uses it up. Its file has no name, so no node sees it.</summary>
internal sealed class Ballast : IDisposable
{
    private static readonly byte[] Step = new byte[1 << 20];

    private readonly DriveInfo _disk;
    private readonly FileStream _file;

    public Ballast(string directory)
    {
        _disk = new DriveInfo(directory);
        _file = File.Create(Path.Combine(directory, "ballast"));
        File.Delete(_file.Name);
    }

    /// <summary>Stops just below <c>--min-free-disk</c>, because no voter can work on a disk that is completely full.</summary>
    public void Grow()
    {
        if (_disk.AvailableFreeSpace >= Voters.MinFreeDiskBytes - Step.Length)
        {
            _file.Write(Step);
        }
    }

    public void Dispose() => _file.Dispose();
}
