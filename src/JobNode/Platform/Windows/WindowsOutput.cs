using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Windows;

/// <summary>Files and pipes get the same bytes as on Linux. A console gets UTF-16, whatever its code page.</summary>
[SupportedOSPlatform("windows")]
internal sealed unsafe class WindowsOutput : StandardOutput
{
    private readonly SafeFileHandle _file;

    /// <summary>Only a console has a decoder. It keeps the start of a character that the next write completes.</summary>
    private readonly Decoder? _console;

    public WindowsOutput(SafeFileHandle file)
    {
        const int ProcessesEscapeCodes = 4;
        _file = file;
        if (Win32.GetConsoleMode(file, out int mode))
        {
            _console = Encoding.GetDecoder();
            Win32.SetConsoleMode(file, mode | ProcessesEscapeCodes);
        }
    }

    public static Encoding Encoding { get; } = new UTF8Encoding(encoderShouldEmitUTF8Identifier: false);

    /// <summary>Whether standard output is a pipe, which PowerShell would decode with a code page other than UTF-8.</summary>
    public static bool MayBeMisread
    {
        get
        {
            int page = Win32.GetConsoleOutputCP();
            bool hasOtherPage = page != 0 && page != Encoding.CodePage;
            return hasOtherPage && Win32.GetFileType(FileSystem.Current.Open(StandardStream.Output)) == Win32.PipeFile;
        }
    }

    public override bool IsPipe => Win32.GetFileType(_file) == Win32.PipeFile;

    /// <summary>The query fails for a handle without read access, and under Wine for a pipe to a Linux program.</summary>
    protected override bool? IsOpen
    {
        get
        {
            if (!IsPipe)
            {
                return !_file.IsInvalid;
            }

            // FILE_PIPE_LOCAL_INFORMATION has ten fields.
            const int PipeLocalInformation = 24;
            const int StateField = 8;
            const int Connected = 3;
            Span<int> pipe = stackalloc int[10];
            Span<nint> status = stackalloc nint[2];
            int result = Win32.NtQueryInformationFile(_file, status, pipe, pipe.Length * sizeof(int), PipeLocalInformation);
            return result == 0 ? pipe[StateField] == Connected : null;
        }
    }

    protected override IOException? TryWrite(ReadOnlySpan<byte> bytes)
    {
        if (_console is null ? TryWriteFile(bytes) : TryWriteConsole(_console, bytes))
        {
            return null;
        }

        const int PipeNotConnected = 233;
        int error = Marshal.GetLastPInvokeError();
        return new IOException(
            Marshal.GetPInvokeErrorMessage(error).TrimEnd(),
            error is Win32.BrokenPipe or Win32.NoData or PipeNotConnected ? BrokenPipe : Marshal.GetHRForLastWin32Error());
    }

    private bool TryWriteFile(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty && Win32.WriteFile(_file, bytes, bytes.Length, out int written, overlapped: 0))
        {
            bytes = bytes[written..];
        }

        return bytes.IsEmpty;
    }

    private bool TryWriteConsole(Decoder decoder, ReadOnlySpan<byte> bytes)
    {
        char[] text = new char[Encoding.GetMaxCharCount(bytes.Length)];
        int left = decoder.GetChars(bytes, text, flush: false);
        fixed (char* first = text)
        {
            for (char* next = first; left > 0 && Win32.WriteConsole(_file, next, left, out int written, 0); next += written)
            {
                left -= written;
            }
        }

        return left == 0;
    }
}
