using System.Text;
using JobNode.Settings.Text;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings.Text;

public sealed class TextFileTests : IDisposable
{
    private const string Digest = "66687aadf862bd776c8fc18b8e9f8e20089714856ee233b3902a591d0d5f2925";
    private const string Line = $"{Digest}  café\r\n";

    private static readonly string[] Encodings = ["utf-8", "utf-16", "utf-16BE"];

    private readonly TempPath _file = TempPath.CreateFile();

    public void Dispose() => _file.Dispose();

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public void A_byte_order_mark_selects_the_encoding(string encoding)
    {
        const string Text = $"{Line}{Digest}  ああ、あいうえおかきくけこさしすせそたちつてとなにぬねのはひふへほまみむめも　一张故宫的照片😀\n";
        File.WriteAllText(_file, Text, Encoding.GetEncoding(encoding));
        Assert.Equal(Text, TextFile.Read(_file, FileLimit.Sums));
        Assert.Equal(Encoding.UTF8.GetBytes($"\uFEFF{Text}"), TextFile.ReadUtf8(_file, FileLimit.Sums));
    }

    [Fact]
    public void An_invalid_byte_does_not_change_how_the_rest_is_read()
    {
        byte[] bytes = [.. "é"u8, 0xe9, .. "\n"u8];
        File.WriteAllBytes(_file, bytes);
        Assert.Equal("é\uFFFD\n", TextFile.Read(_file, FileLimit.Sums));
        Assert.Equal(bytes, TextFile.ReadUtf8(_file, FileLimit.Sums));
    }

    [Theory]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    [InlineData("utf-32")]
    public void Other_encodings_are_not_guessed(string encoding) =>
        AssertRefused(Encoding.GetEncoding(encoding).GetBytes(Line), "line 1 has a NUL byte");

    [Theory]
    [InlineData(Digest)]
    [InlineData($" {Digest}\n")]
    [InlineData($"\uFEFF{Line}")]
    [InlineData("SHA2-256(a)= 66:68:7a:ad:f8:62:bd:77:6c:8f:c1:8b:8e:9f:8e:20:08:97:14:85:6e:e2:33:b3:90:2a:59:1d:0d:5f:29:25")]
    public void A_digest_that_was_appended_in_another_encoding_is_refused(string appended)
    {
        foreach (string first in Encodings)
        {
            foreach (string second in Encodings.Except([first]))
            {
                byte[] start = Encoding.GetEncoding(first).GetBytes($"\uFEFF{Line}");
                AssertRefused([.. start, .. Encoding.GetEncoding(second).GetBytes(appended)], "line 2 ");
            }
        }
    }

    [Fact]
    public void UTF16_that_a_stray_byte_has_shifted_is_refused() => AssertRefused(
        [.. Encoding.Unicode.GetBytes($"\uFEFF{Line}"), .. "\n"u8, .. Encoding.Unicode.GetBytes(Line)], "line 2 was appended");

    [Fact]
    public void A_name_in_UTF8_is_never_taken_for_a_garbled_digest()
    {
        string text = $"{Digest}  {new string('あ', 40)}\n";
        File.WriteAllText(_file, text);
        Assert.Equal(text, TextFile.Read(_file, FileLimit.Sums));
    }

    private void AssertRefused(byte[] bytes, string cause)
    {
        File.WriteAllBytes(_file, bytes);
        string message = Assert.Throws<FileContentException>(() => TextFile.Read(_file, FileLimit.Sums)).Message;
        Assert.StartsWith($"{_file} cannot be read as a list of sums: {cause}", message);
        Assert.Contains("save it as UTF-8", message, StringComparison.OrdinalIgnoreCase);
        Assert.Equal(message, Assert.Throws<FileContentException>(() => TextFile.ReadUtf8(_file, FileLimit.Sums)).Message);
    }
}
