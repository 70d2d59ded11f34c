using System.Runtime.InteropServices;
using JobNode.Hashing;

namespace JobNode.Hosting;

/// <summary>Normalizes inherited process state that .NET does not expect.</summary>
internal static partial class ProcessEnvironment
{
    /// <summary>Must run before anything uses the console, local time or a child process.</summary>
    public static void Normalize()
    {
        ReopenStandardStreams();
        ResetSignals();
        ReadTimeZone();
    }

    /// <summary>Checks the resource limits below which the runtime eventually fails without a diagnostic.</summary>
    /// <exception cref="IOException">A limit is too low. The message says how to raise it.</exception>
    public static void RequireLimits()
    {
        foreach ((string name, long limit, long min, string remedy) in ((string, long, long, string)[])
        [
            ("Max address space", ResourceLimits.AddressSpaceBytes, 3_000_000_000,
                "'ulimit -v', or LimitAS= in systemd; use --max-memory to limit a node instead"),
            ("Max open files", ResourceLimits.OpenFiles, 64, "'ulimit -n', or LimitNOFILE= in systemd"),
            ("Max file size", ResourceLimits.FileBytes, 1_000_000, "'ulimit -f', or LimitFSIZE= in systemd"),
        ])
        {
            if (limit < min)
            {
                throw new IOException(
                    $"The process limit \"{name}\" is {limit}, but a node needs at least {min}. Raise it: {remedy}.");
            }
        }
    }

    /// <summary>
    /// Init scripts may close the standard streams. The next files opened would reuse their descriptors, and log output would be
    /// written into them. The runtime has already opened some files, so this puts /dev/null in their place and re-executes the
    /// program.
    /// </summary>
    private static void ReopenStandardStreams()
    {
        const int GetFlags = 1;
        const int ReadOnly = 0;
        const int WriteOnly = 1;
        const int ReadAndWrite = 2;
        bool hasOpened = false;
        for (int stream = 0; stream <= 2; stream++)
        {
            // An inherited descriptor is open and has FD_CLOEXEC clear.
            if (Fcntl(stream, GetFlags) != 0)
            {
                // Open stdin and stdout in the wrong direction, so that reading input or printing results still fails.
                int devNull = Open("/dev/null", stream switch { 0 => WriteOnly, 1 => ReadOnly, _ => ReadAndWrite });
                if (devNull < 0 || Dup2(devNull, stream) < 0)
                {
                    return;
                }

                if (devNull != stream)
                {
                    _ = Close(devNull);
                }

                hasOpened = true;
            }
        }

        if (hasOpened)
        {
            string[] arguments = File.ReadAllText("/proc/self/cmdline").Split('\0')[..^1];
            _ = Execute("/proc/self/exe", [.. arguments, null]);
        }
    }

    /// <summary>
    /// If SIGCHLD is ignored, .NET waits forever for a child to exit. If other signals are blocked, they cannot stop this
    /// process.
    /// </summary>
    private static void ResetSignals()
    {
        const int Sigchld = 17;
        const nint Default = 0;
        const int Unblock = 1;
        byte[] all = new byte[128];
        all.AsSpan().Fill(byte.MaxValue);
        _ = SetHandler(Sigchld, Default);
        _ = SetSignalMask(Unblock, all, 0);
    }

    /// <summary>
    /// A container may have the host's time zone mounted over the target of /etc/localtime. .NET goes by the target's name,
    /// usually UTC, unless these variables point at the link itself.
    /// </summary>
    private static void ReadTimeZone()
    {
        const string Zone = "TZ";
        const string ZoneDirectory = "TZDIR";
        if (Environment.GetEnvironmentVariable(Zone) is null)
        {
            string? directory = Environment.GetEnvironmentVariable(ZoneDirectory);
            Environment.SetEnvironmentVariable(ZoneDirectory, "/etc");
            Environment.SetEnvironmentVariable(Zone, "localtime");
            _ = TimeZoneInfo.Local;
            Environment.SetEnvironmentVariable(Zone, null);
            Environment.SetEnvironmentVariable(ZoneDirectory, directory);
        }
    }

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Fcntl(int descriptor, int command);

    [LibraryImport("libc", EntryPoint = "open", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "dup2")]
    private static partial int Dup2(int descriptor, int copy);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int descriptor);

    [LibraryImport("libc", EntryPoint = "execv", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Execute(string path, string?[] arguments);

    [LibraryImport("libc", EntryPoint = "signal")]
    private static partial nint SetHandler(int signal, nint handler);

    [LibraryImport("libc", EntryPoint = "pthread_sigmask")]
    private static partial int SetSignalMask(int how, byte[] signals, nint previous);
}
