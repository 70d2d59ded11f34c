using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using Microsoft.AspNetCore.WebUtilities;

namespace JobNode.Tests.Api.Parsing;

/// <summary>
/// Differential tests against ASP.NET Core's MultipartReader. That one overlooks a boundary directly after a part's headers, so
/// <see cref="FormTests"/> checks such forms against their generator.
/// </summary>
public sealed class MultipartPipeReaderTests
{
    private const string Rejected = "rejected";

    /// <summary>Building blocks for content that often nearly matches a delimiter.</summary>
    private static readonly string[] Fragments = ["\r", "\n", "\r\n", "-", "--", "\r\n--", "\r\n--xy", "--xyz", "a", "\u00ff"];

    [Fact]
    public async Task Random_forms_in_random_segments_parse_or_fail_as_they_do_in_the_framework()
    {
        int rejected = 0;
        for (int seed = 0; seed < 2_000; seed++)
        {
            var random = new Random(seed);
            byte[] body = Encoding.Latin1.GetBytes(RandomParts(random));
            body = random.Next(3) == 0 ? body[..random.Next(body.Length)] : body;
            string expected = await ReadWithFrameworkAsync(body);
            Assert.Equal((seed, expected), (seed, await ReadAsync(body, random)));
            rejected += expected == Rejected ? 1 : 0;
        }

        Assert.InRange(rejected, 200, 1_200);
    }

    [Theory]
    [InlineData("{0}\r\n--xyz\r\n\r\na\r\n--xyz--")]
    [InlineData("--xyz{0}\r\n\r\na\r\n--xyz--")]
    [InlineData("--xyz\r\nName: {0}\r\n\r\na\r\n--xyz--")]
    [InlineData("--xyz\r\n\r\na\r\n--xyz--\r\n{0}")]
    public async Task Only_content_may_be_long(string form)
    {
        Assert.NotEqual(Rejected, await ReadAsync(Encoding.ASCII.GetBytes(string.Format(form, " ")), new Random(1)));
        Assert.Equal(Rejected, await ReadAsync(Encoding.ASCII.GetBytes(string.Format(form, new string(' ', 20_000))), new(1)));
    }

    private static string RandomParts(Random random)
    {
        var form = new StringBuilder(random.Next(4) == 0 ? "preamble\r\n" : "");
        for (int parts = random.Next(4); parts > 0; parts--)
        {
            form.Append(random.Next(4) == 0 ? "--xyz \t\r\n" : "--xyz\r\n");
            form.Append(random.Next(4) == 0 ? "" : $"Name:  part {parts} \r\n");
            string content = "\r\n" + string.Concat(random.GetItems(Fragments, random.Next(30)));
            form.Append(content.Replace("\r\n--xyz", "\r\n--xy.", StringComparison.Ordinal)).Append("\r\n");
        }

        return form.Append("--xyz--").Append(random.GetItems(["", "\r\n", "\r\nepilogue"], 1)[0]).ToString();
    }

    private static async Task<string> ReadWithFrameworkAsync(byte[] body)
    {
        var form = new MultipartReader("xyz", new MemoryStream(body));
        var parts = new StringBuilder();
        try
        {
            while (await form.ReadNextSectionAsync() is { } part)
            {
                using var content = new StreamReader(part.Body, Encoding.Latin1, detectEncodingFromByteOrderMarks: false);
                parts.Append($"[{part.Headers!.GetValueOrDefault("Name")}]{await content.ReadToEndAsync()}");
            }
        }
        catch (Exception error) when (error is IOException or InvalidDataException)
        {
            return Rejected;
        }

        return parts.ToString();
    }

    private static async Task<string> ReadAsync(byte[] body, Random random)
    {
        MultipartPipeReader form = ArrivingForm.Open(body, "xyz", random);
        var parts = new StringBuilder();
        try
        {
            while (await form.ReadHeadersAsync() is { } headers)
            {
                parts.Append($"[{headers.Find(header => header.Name == "Name").Value}]");
                parts.Append(await ArrivingForm.ReadContentAsync(form, random));
            }
        }
        catch (ProblemException)
        {
            return Rejected;
        }

        return parts.ToString();
    }
}
