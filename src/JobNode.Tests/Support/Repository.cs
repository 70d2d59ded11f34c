namespace JobNode.Tests.Support;

/// <summary>The checkout that this test assembly was built from.</summary>
internal static class Repository
{
    /// <summary>Returns the absolute path of a file or directory in the repository.</summary>
    public static string PathOf(string relative)
    {
        string? directory = AppContext.BaseDirectory;
        while (directory is not null && !File.Exists(Path.Combine(directory, "JobNode.sln")))
        {
            directory = Path.GetDirectoryName(directory);
        }

        return Path.Combine(
            directory ?? throw new DirectoryNotFoundException("The tests must run inside a checkout of the project."),
            relative);
    }
}
