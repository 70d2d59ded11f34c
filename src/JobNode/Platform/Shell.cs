using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.RegularExpressions;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;

namespace JobNode.Platform;

/// <summary>The user's shell: a POSIX one, or PowerShell and cmd.exe.</summary>
internal static partial class Shell
{
    /// <summary>The command that shows which process listens on a port.</summary>
    public static string ListPortsCommand =>
        ForSystem(windows: "netstat -ano", mac: "lsof -iTCP -sTCP:LISTEN", linux: "ss -ltnp");

    /// <summary>The command that shows this machine's addresses.</summary>
    public static string ListAddressesCommand => ForSystem(windows: "ipconfig", mac: "ifconfig", linux: "ip address");

    /// <summary>Says how to keep the shell from garbling text that is not ASCII on standard output. Null if it cannot.</summary>
    public static string? EncodingWarning => OperatingSystem.IsWindows() && WindowsOutput.MayBeMisread
        ? "some names are not ASCII. If PowerShell garbles them, first run: [Console]::OutputEncoding = [Text.Encoding]::UTF8"
        : null;

    /// <summary>Says that the shell may corrupt binary data on a standard stream. Null if it cannot.</summary>
    public static string? FindBinaryWarning(StandardStream stream) =>
        OperatingSystem.IsWindows() && Win32.GetFileType(FileSystem.Current.Open(stream)) == Win32.PipeFile
            ? "before version 7.4, PowerShell corrupts data in a pipe or a redirection. There, name a file or use cmd.exe."
            : null;

    /// <summary>Returns the command that removes an environment variable.</summary>
    public static string UnsetCommand(string variable) =>
        OperatingSystem.IsWindows() ? $"Remove-Item Env:{variable}" : $"unset {variable}";

    /// <summary>Quotes a word of a command that the user may copy, if necessary. What is not printable is escaped.</summary>
    public static string Quote(string word) => OperatingSystem.IsWindows() ? QuoteForWindows(word) : QuoteForPosix(word);

    /// <summary>Writes a flag with its value. One that could be taken for another flag is attached.</summary>
    public static string Flag(string name, string value) => $"{name}{(value.StartsWith('-') ? '=' : ' ')}{Quote(value)}";

    /// <summary>Prepares a user's command. It gets its input from variables, and ignores Ctrl-C so that it can finish.</summary>
    /// <exception cref="PlatformNotSupportedException">There is no POSIX shell.</exception>
    public static ProcessStartInfo Prepare(string command)
    {
        if (OperatingSystem.IsWindows())
        {
            // cmd.exe expands variables before it parses a line, so a job's name could run commands.
            throw new PlatformNotSupportedException(
                "--exec needs a POSIX shell, which Windows lacks. Use a client library, or read the results in PowerShell: "
                + "jobnode pull --follow --json | ForEach-Object { $_ | ConvertFrom-Json }");
        }

        // .NET ignores SIGPIPE and children inherit that, so a loop piped into 'head -1' would never end. A handled signal is
        // reset to its default on exec, so install a harmless function as the handler.
        const int SigPipe = 13;
        _ = Libc.SetSignalHandler(SigPipe, NativeLibrary.GetExport(NativeLibrary.GetMainProgramHandle(), "getppid"));
        return new ProcessStartInfo("/bin/sh", ["-c", $"trap '' INT; {command}"]) { UseShellExecute = false };
    }

    internal static string QuoteForPosix(string word)
    {
        if (PosixSafe().IsMatch(word))
        {
            return word;
        }

        if (Unprintable().IsMatch(word))
        {
            return $"$'{string.Concat(Encoding.UTF8.GetBytes(word).Select(Escape))}'";
        }

        return $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";

        static string Escape(byte value) =>
            (char)value is >= ' ' and <= '~' and not ('\'' or '\\') ? $"{(char)value}" : $@"\x{value:x2}";
    }

    /// <summary>Both shells understand double quotes, but expand variables in them. The other forms are PowerShell's.</summary>
    internal static string QuoteForWindows(string word)
    {
        if (WindowsSafe().IsMatch(word))
        {
            return word;
        }

        string literal = $"'{SingleQuotes().Replace(word, "$0$0")}'";
        if (Unprintable().IsMatch(word))
        {
            return $"({Unprintable().Replace(literal, c => $"'+[char]{(int)c.Value[0]}+'")})";
        }

        return UnsafeInDoubleQuotes().IsMatch(word) ? literal : $"\"{word}\"";
    }

    private static string ForSystem(string windows, string mac, string linux)
    {
        if (OperatingSystem.IsWindows())
        {
            return windows;
        }

        return OperatingSystem.IsMacOS() ? mac : linux;
    }

    [GeneratedRegex(@"[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex Unprintable();

    // Not "=": zsh replaces =ls by that program's path, also after a colon in an assignment.
    [GeneratedRegex(@"^[\w@%+:,./-]+\z", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex PosixSafe();

    [GeneratedRegex(@"^[\w+:./\\-]+\z", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex WindowsSafe();

    [GeneratedRegex("""[$`%"“”„]|\\\z""", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex UnsafeInDoubleQuotes();

    [GeneratedRegex("['‘’‚‛]", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex SingleQuotes();
}
