using System.IO.Pipes;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Platform;

public sealed class StandardOutputTests
{
    [Fact]
    public void A_broken_pipe_is_detected()
    {
        using var reader = new AnonymousPipeServerStream(PipeDirection.In);
        using var output = StandardOutput.Open(new SafeFileHandle(reader.ClientSafePipeHandle.DangerousGetHandle(), false));
        output.Write("ab"u8);
        Assert.Equal('a', reader.ReadByte());
        Assert.True(output.HasReader());

        reader.Dispose();
        Assert.False(output.HasReader(TimeSpan.FromMinutes(1)));
        Assert.True(StandardOutput.IsBrokenPipe(Assert.Throws<IOException>(() => output.Write("c"u8))));
    }

    [Fact]
    public void Nothing_waits_for_the_reader_of_a_file()
    {
        using SafeFileHandle file = File.OpenHandle(
            Path.GetTempFileName(), FileMode.Open, FileAccess.Write, options: FileOptions.DeleteOnClose);
        using var output = StandardOutput.Open(file);
        Assert.True(output.HasReader(TimeSpan.MaxValue));
    }
}
