using System.Runtime.InteropServices;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>Normalizes inherited process state that .NET does not expect, as init scripts and containers leave it.</summary>
internal static partial class ProcessEnvironment
{
    /// <summary>This must run before anything uses the console, local time or a child process.</summary>
    public static void Normalize()
    {
        if (OperatingSystem.IsLinux())
        {
            ReopenStandardStreams();
            ResetSignals();
            ReadTimeZone();
        }
    }

    /// <summary>Makes new files private to their owner. On Windows, they inherit that from the data directory.</summary>
    public static void RestrictUmask()
    {
        if (!OperatingSystem.IsWindows())
        {
            _ = Libc.Umask(Convert.ToUInt32("077", 8));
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
            if (Libc.Fcntl(stream, GetFlags) != 0)
            {
                // Open stdin and stdout in the wrong direction, so that reading input or printing results still fails.
                int devNull = Libc.Open("/dev/null\0"u8, stream switch { 0 => WriteOnly, 1 => ReadOnly, _ => ReadAndWrite });
                if (devNull < 0 || Dup2(devNull, stream) < 0)
                {
                    return;
                }

                if (devNull != stream)
                {
                    _ = Libc.Close(devNull);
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
        _ = Libc.SetSignalHandler(Sigchld, Default);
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

    [LibraryImport(Libc.Name, EntryPoint = "dup2")]
    private static partial int Dup2(int descriptor, int copy);

    [LibraryImport(Libc.Name, EntryPoint = "execv", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Execute(string path, string?[] arguments);

    [LibraryImport(Libc.Name, EntryPoint = "pthread_sigmask")]
    private static partial int SetSignalMask(int how, byte[] signals, nint previous);
}
