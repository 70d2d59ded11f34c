using System.Buffers;
using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Jobs.Sharing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Parsing;

public sealed class JsonJobParserTests
{
    private const string Job = "{\"text\":\"a\",\"iterations\":3}";

    [Theory]
    [InlineData("{0}\n{0}", "1 2")]
    [InlineData("\uFEFF{0}\r\n\r\n{0}\r\n", "1 3")]
    [InlineData("[{0},{0}]", "1 1")]
    [InlineData("[\n  {0},\n  {0}\n]\n", "2 3")]
    [InlineData("{0}{0}", "1 1")]
    [InlineData("{0}\r{0}", "1 1")]
    [InlineData("{\n  \"text\": \"a}\\\"{\",\n  \"iterations\": 3\n}\n{0}", "1 5")]
    public void Jobs_are_found_however_the_json_is_laid_out(string text, string lines)
    {
        byte[] body = Encoding.UTF8.GetBytes(text.Replace("{0}", Job, StringComparison.Ordinal));
        for (int chunkBytes = 1; chunkBytes <= body.Length; chunkBytes += 5)
        {
            List<(byte[] Json, int Line)> found = Split(body, chunkBytes);
            Assert.Equal(lines, string.Join(' ', found.Select(job => job.Line)));
            Assert.All(found, job => Assert.Equal(3UL, Read(job.Json).Job.Settings.Iterations));
        }
    }

    [Theory]
    [InlineData("{\"text\":\"a\",\"iterations\":3\n{0}")]
    [InlineData("{\"text\":\"a,\"iterations\":3}\n{0}")]
    [InlineData("{\"text\":\"a\n{0}")]
    [InlineData("text,iterations\n{0}")]
    public void Parsing_resumes_at_the_next_line_after_a_syntax_error(string text)
    {
        byte[] body = Encoding.UTF8.GetBytes(text.Replace("{0}", Job, StringComparison.Ordinal));
        List<(byte[] Json, int Line)> found = Split(body, 1);
        Assert.Equal([1, 2], found.Select(job => job.Line));
        Assert.Contains("Line 1: ", Assert.Throws<ProblemException>(() => Read(found[0].Json)).Message);
        Assert.Equal(3UL, Read(found[1].Json).Job.Settings.Iterations);
    }

    [Theory]
    [InlineData("{\"Text\":\"a\",\"ITERATIONS\":\"5M\",\"Idempotency-Key\":\"k\",\"priority\":2.0}")]
    [InlineData("{\"data\":\"YQ\",\"iterations\":5e6,\"idempotency_key\":\"k\",\"priority\":\"2\",\"name\":null,}")]
    public void Fields_and_numbers_are_accepted_in_all_common_spellings(string json)
    {
        (NewJob job, ReadOnlyMemory<byte> data) = Read(Encoding.UTF8.GetBytes(json));
        Assert.Equal((5_000_000UL, 2U), (job.Settings.Iterations, job.Settings.Priority));
        Assert.Equal("a"u8, data.Span);
        Assert.Equal(Query.ParseKey("k", "enqueue"), job.Key?.Value);
    }

    [Theory]
    [InlineData("+/+/YQ==")]
    [InlineData("-_-_YQ")]
    [InlineData("-_-_ YQ==\\n")]
    [InlineData("+\\/+\\/YQ=")]
    [InlineData("\\u002B/+/\\r\\n\\r\\nYQ==")]
    public void Base64_is_accepted_in_all_common_variants(string data) => Assert.Equal(
        [0xfb, 0xff, 0xbf, (byte)'a'], Read(Encoding.UTF8.GetBytes($"{{\"data\":\"{data}\",\"iterations\":1}}")).Data.ToArray());

    [Theory]
    [Seeds(200, quick: 200)]
    public void Long_values_are_decoded_within_their_line(int seed)
    {
        var random = new Random(seed);
        byte[] data = new byte[(3072 * random.Next(5)) + random.Next(random.Next(2) == 0 ? 4 : 3072)];
        random.NextBytes(data);
        string plain = Convert.ToBase64String(data);
        int cut = random.Next(plain.Length + 1);
        string[] variants =
        [
            plain, plain.TrimEnd('='), $"{plain}\n", plain.Insert(cut, "    "), plain.Insert(cut, "\n"),
            plain[..cut] + plain[cut..].Replace('+', '-').Replace('/', '_'),
            Convert.ToBase64String(data, Base64FormattingOptions.InsertLineBreaks),
        ];
        Assert.All(variants, variant => Assert.Equal(data, Decode("data", variant)));
        Assert.Throws<ProblemException>(() => Decode("data", plain.Insert(cut, "*")));
        Assert.Throws<ProblemException>(() => Decode("data", $"{plain.TrimEnd('=')[..(data.Length / 3 * 4)]}YQ==AAAA"));

        string text = string.Concat(random.GetItems(["a", "bcdefgh", "\n", "\"", "\\", "\u00e9", "\U0001F600"], data.Length));
        Assert.Equal(Encoding.UTF8.GetBytes(text), Decode("text", text));

        static byte[] Decode(string field, string value)
        {
            byte[] line = Encoding.UTF8.GetBytes($"{{\"{field}\":\"{JsonEncodedText.Encode(value)}\",\"iterations\":1}}");
            ReadOnlyMemory<byte> decoded = Read(line).Data;
            Assert.True(decoded.IsEmpty || decoded.Span.Overlaps(line));
            return decoded.ToArray();
        }
    }

    [Theory]
    [InlineData("{\"text\":\"a\",\"iterations\":3,\"bacth\":\"x\"}", "did you mean \"batch\"")]
    [InlineData("{\"text\":\"a\",\"iterations\":3,\"colour\":\"x\"}", "Unknown field \"colour\"")]
    [InlineData("{\"text\":\"a\",\"iterations\":3,\"legacyKey\":\"x\"}", "Unknown field \"legacyKey\"")]
    [InlineData("{\"text\":\"a\",\"text\":\"b\",\"iterations\":3}", "only once")]
    [InlineData("{\"text\":\"a\",\"iterations\":3,\"iterations\":4}", "twice")]
    [InlineData("{\"text\":5,\"iterations\":3}", "quotation marks")]
    [InlineData("{\"text\":\"a\",\"iterations\":true}", "\"iterations\" must be")]
    [InlineData("{\"text\":\"a\",\"iterations\":\"NA\"}", "'NA'")]
    [InlineData("{\"text\":\"a\",\"iterations\":null}", "no \"iterations\"")]
    [InlineData("{\"iterations\":3}", "no data")]
    [InlineData("{\"data\":\"plain text\",\"iterations\":3}", "not base64")]
    [InlineData("{\"data\":\"YQ==YQ\",\"iterations\":3}", "not base64")]
    [InlineData("{\"data\":\"YQ%%\",\"iterations\":3}", "not base64")]
    [InlineData("{\"data\":\"YWJ\",\"iterations\":3}", "not base64")]
    [InlineData("{\"text\":\"\\ud800\",\"iterations\":3}", "not valid JSON")]
    [InlineData("{\"text\":\"caf\u00e9\",\"iterations\":3}", "not valid UTF-8")]
    [InlineData("{\n\"text\":\"a\",\n\"iterations\":NaN}", "Line 3: This is not valid JSON")]
    [InlineData("3", "not a job")]
    public void Errors_name_the_line_the_field_and_the_remedy(string json, string hint)
    {
        string message = Assert.Throws<ProblemException>(() => Read(Encoding.Latin1.GetBytes(json))).Message;
        Assert.StartsWith("Line ", message);
        Assert.Contains(hint, message);
        Assert.DoesNotContain("System.", message);
    }

    private static (NewJob Job, ReadOnlyMemory<byte> Data) Read(byte[] json)
    {
        (NewJob job, ReadOnlyMemory<byte>? data) = JsonJobParser.Parse(json, 1, new JobFields(), 1, Limits.MaxIterations);
        return (job, data!.Value);
    }

    /// <summary>Feeds the body to the parser in chunks of the given size.</summary>
    private static List<(byte[] Json, int Line)> Split(byte[] body, int chunkBytes)
    {
        var found = new List<(byte[], int)>();
        var json = new JsonJobParser();
        int taken = 0;
        for (int end = 0; end < body.Length;)
        {
            end = Math.Min(body.Length, end + chunkBytes);
            var rest = new ReadOnlySequence<byte>(body, taken, end - taken);
            while (json.TryTake(ref rest, end == body.Length, out byte[] job, out int line))
            {
                found.Add((job, line));
            }

            taken = end - (int)rest.Length;
        }

        return found;
    }
}
