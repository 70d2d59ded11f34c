using System.Runtime.InteropServices;

namespace JobNode.Hosting;

/// <summary>Puts right what a process can inherit from the one that started it, and .NET does not expect.</summary>
internal static partial class ProcessEnvironment
{
    /// <summary>Must run before anything that uses the console, the local time or another process.</summary>
    public static void Normalize()
    {
        ReopenStandardStreams();
        ResetSignals();
        ReadTimeZone();
    }

    /// <summary>Checks the limits below which the runtime fails at some moment, without saying why.</summary>
    /// <exception cref="IOException">One is too low. The message says how to raise it.</exception>
    public static void RequireLimits()
    {
        foreach ((string name, long min, string remedy) in ((string, long, string)[])
        [
            ("Max address space", 3_000_000_000, "'ulimit -v', or LimitAS= of systemd; --max-memory is what limits a node"),
            ("Max open files", 64, "'ulimit -n', or LimitNOFILE= of systemd"),
            ("Max file size", 1_000_000, "'ulimit -f', or LimitFSIZE= of systemd"),
        ])
        {
            if (LimitOf(name) < min)
            {
                throw new IOException(
                    $"This process has the limit \"{name}\" of {LimitOf(name)}, but a node needs at least {min}. Raise it: "
                    + $"{remedy}.");
            }
        }
    }

    /// <summary>Returns a limit of this process. .NET has already raised that on open files as far as possible.</summary>
    /// <param name="name">As in /proc/self/limits.</param>
    public static long LimitOf(string name)
    {
        string line = File.ReadLines("/proc/self/limits").First(line => line.StartsWith(name, StringComparison.Ordinal));
        return long.TryParse(line[name.Length..].Split(' ', StringSplitOptions.RemoveEmptyEntries)[0], out long limit)
            ? limit
            : long.MaxValue;
    }

    /// <summary>
    /// Init scripts may close the standard streams. The next files that are opened get their numbers, and then the log would be
    /// written into them. The runtime has opened some already, so the program starts again, with /dev/null in their place.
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
            // Streams that were inherited have no flag that closes them when another program starts.
            if (Fcntl(stream, GetFlags) != 0)
            {
                // Reading fails, as if it were closed, and so does printing results that nobody would see.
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

    /// <summary>If the signal that a child has ended is ignored, .NET waits for it for ever. If others are blocked, nobody can
    /// stop this process.</summary>
    private static void ResetSignals()
    {
        const int Sigchld = 17;
        const nint Default = 0;
        const int Unblock = 1;
        byte[] all = new byte[128];
        all.AsSpan().Fill(byte.MaxValue);
        _ = SetHandler(Sigchld, Default);
        _ = ChangeMask(Unblock, all, 0);
    }

    /// <summary>
    /// A container can have its host's time zone mounted over the file that /etc/localtime links to. .NET goes by the name of
    /// that file, which is usually UTC, unless these variables name the link.
    /// </summary>
    private static void ReadTimeZone()
    {
        const string Zone = "TZ";
        const string Folder = "TZDIR";
        if (Environment.GetEnvironmentVariable(Zone) is null)
        {
            string? folder = Environment.GetEnvironmentVariable(Folder);
            Environment.SetEnvironmentVariable(Folder, "/etc");
            Environment.SetEnvironmentVariable(Zone, "localtime");
            _ = TimeZoneInfo.Local;
            Environment.SetEnvironmentVariable(Zone, null);
            Environment.SetEnvironmentVariable(Folder, folder);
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
    private static partial int ChangeMask(int how, byte[] signals, nint earlier);
}
