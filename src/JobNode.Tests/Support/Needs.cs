using JobNode.Harness;

namespace JobNode.Tests.Support;

/// <summary>
/// Skips the current test, with a reason, if this machine lacks what it needs. Helpers may call this too. A test must not
/// return early instead, which would count as a pass.
/// </summary>
internal static class Needs
{
    public static void That(bool isMet, string what) => Assert.SkipUnless(isMet, $"This needs {what}.");

    /// <summary>For /proc, its system calls and socket options, loopback addresses beyond 127.0.0.1, and the GNU tools.</summary>
    public static void Linux() => That(OperatingSystem.IsLinux(), "Linux");

    /// <summary>For what macOS has too: sh, /dev, named pipes and file modes.</summary>
    public static void Unix() => That(!OperatingSystem.IsWindows(), "Linux or macOS");

    public static void PinnedThreads() => That(!OperatingSystem.IsMacOS(), "a system that can pin a thread to a core");

    /// <summary>CI runs the quick suite without root, so only a system test may need it.</summary>
    public static void Root()
    {
        Assert.True(SystemTestAttribute.IsOnCurrentTest, "Mark this test as a [SystemTest], or CI will always skip it.");
        Unix();
        That(Environment.IsPrivilegedProcess, "root");
    }

    public static void FilePermissions()
    {
        Unix();
        That(!Environment.IsPrivilegedProcess, "a user other than root, who may read any file");
    }

    public static void Avx2() => That(System.Runtime.Intrinsics.X86.Avx2.IsSupported, "a CPU with AVX2");

    /// <summary>Returns the path of the ordinary build that is compiled with the tests.</summary>
    public static string QuickBuild()
    {
        Unix();
        return Path.Combine(AppContext.BaseDirectory, "jobnode");
    }

    /// <summary>Returns the path of the published binary, which may be the portable build.</summary>
    public static string Binary()
    {
        Assert.True(BinaryTestAttribute.IsOnCurrentTest, "Mark this test as a [BinaryTest], or it may run an outdated binary.");
        Unix();
        string path = Repository.PathOf("artifacts/jobnode");
        That(File.Exists(path) && new FileInfo(path).LinkTarget != "quick/jobnode", "the binary that 'make publish' builds");
        return path;
    }

    /// <summary>Returns the path of the published binary. The Makefile marks a portable one.</summary>
    public static string NativeBinary()
    {
        Linux();
        That(!File.Exists(Repository.PathOf("artifacts/jobnode.portable")), "the native binary, not the portable build");
        return Binary();
    }

    /// <summary>Returns the path of a program on the PATH.</summary>
    /// <param name="program">A name, or alternatives such as "gcc|clang".</param>
    public static string Program(string program)
    {
        string[] names = program.Split('|');
        string[] directories = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator);
        string suffix = OperatingSystem.IsWindows() ? ".exe" : "";
        string? path = names.SelectMany(name => directories.Select(directory => Path.Combine(directory, name + suffix)))
            .FirstOrDefault(File.Exists);
        Installed(path is not null, string.Join(" or ", names));
        return path!;
    }

    /// <summary>With REQUIRE_TOOLS=1, as in CI, a missing tool fails the test, because a skip would go unnoticed there.</summary>
    public static void Installed(bool isInstalled, string tool)
    {
        bool isRequired = Environment.GetEnvironmentVariable("REQUIRE_TOOLS") == "1";
        Assert.True(isInstalled || !isRequired, $"{tool} is not installed, and REQUIRE_TOOLS forbids skipping this test.");
        That(isInstalled, tool);
    }

    /// <summary>Needs permission to create the namespaces that these flags of unshare(1) name.</summary>
    public static void Namespaces(params string[] flags)
    {
        Linux();
        Subprocess unshare = Subprocess.TryAsync(Program("unshare"), [.. flags, "true"]).GetAwaiter().GetResult();
        That(unshare.Code == 0, "root and Linux namespaces");
    }
}
