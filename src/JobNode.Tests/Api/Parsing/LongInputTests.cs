using System.Buffers;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Client.Settings;
using JobNode.Jobs.Text;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Api.Parsing;

/// <summary>
/// Feeds long, random and repetitive input to every parser. Allocations must stay linear in the input, no regex may time out, and
/// a quadratic algorithm would hang the test.
/// </summary>
[SystemTest]
public sealed class LongInputTests
{
    private const int Characters = 100_000;
    private const int BytesPerCharacter = 350;
    private const int FramesEach = 3;

    private static readonly string[] _repeated =
    [
        "a", "1", " ", "\n", "%", "&", "=", "a=&", "data=&", "ab", "1s", "1,", "1 000", "a \n", "\" ", "\\\"", "# ", " #",
        "{", "[", "{\n", ":", "http://", "a;q=1,", "a, ", "\u0301\u0323", "\u1100\u1161", "-----BEGIN A-----", "bearer ", "a ,",
        "_", ",", "\ud83d",
    ];

    private static readonly (string Before, string After)[] _frames =
    [
        ("", ""), ("", "!"), ("data=", "%"), ("data=x&", "\n"), ("\"", "x"), ("1", "x"),
        ("{\"text\":\"", "\"}"), ("{\"", "\":1}"),
        ("{\"iterations\":\"", "\"}"), ("text/plain;a=", ","),
    ];

    private static readonly Dictionary<string, Action<string>> _parsers = new()
    {
        ["a form"] = text => UrlEncodedForm.Parse(Encoding.UTF8.GetBytes(text), isComplete: true, new JobFields()),
        ["a line of JSON"] = text =>
        {
            var body = new ReadOnlySequence<byte>(Encoding.UTF8.GetBytes(text));
            var jobs = new JsonJobParser();
            for (int left = 10; left > 0 && jobs.TryTake(ref body, isEnd: true, out byte[] job, out int line); left--)
            {
                JsonJobParser.Parse(job, line, new JobFields(), 1, 1);
            }
        },
        ["a parameter"] = text => JobField.FormNames.Find(text, "parameter"),
        ["a number"] = text => Query.ParseIterations(text, 1),
        ["a time"] = text => Query.ParseWait(text),
        ["a switch"] = text => Query.ParseProof(text),
        ["a key"] = text => Query.ParseKey(text, "enqueue"),
        ["a name"] = text => Names.Normalize(text),
        ["the name of a file"] = text => Names.SanitizeFileName(text),
        ["a search"] = text => UnicodeNfc.Compose(text),
        ["an id"] = text => Query.ParseJobId(text),
        ["Accept"] = text => Query.WantsText(new DefaultHttpContext { Request = { Headers = { Accept = text } } }.Request),
        ["Content-Encoding"] = text => new DefaultHttpContext { Request = { Headers = { ContentEncoding = text } } }.Request
            .DecodeBodyAsync(new NodeOptions { DataDirectory = "" }).AsTask().GetAwaiter().GetResult(),
        ["a wrapped value"] = text => PastedText.Unwrap(text),
        ["a count in a file"] = text => _ = InputParser.TryParseCount(text, out _, out _),
        ["a time in a file"] = text => _ = InputParser.TryParseDuration(text, needsUnit: true, out _, out _),
        ["a size in a file"] = text => _ = InputParser.TryParseSize(text, out _, out _),
        ["a share in a file"] = text => _ = InputParser.TryParsePercent(text, out _, out _),
        ["a path"] = text => _ = InputParser.TryParsePath(text, out _, out _),
        ["an address"] = text => _ = HostPort.TryParse(text, 1, out _, out _),
        ["a token"] = text => TokenText.Parse(text),
    };

    public static TheoryData<string> Parsers => [.. _parsers.Keys];

    [Theory]
    [MemberData(nameof(Parsers))]
    public void Parser_cost_is_linear_in_the_input(string parser)
    {
        var random = new Random(1);
        foreach (string repeated in _repeated.Append("").Append(""))
        {
            // The last two inputs mix all fragments instead of repeating one.
            var text = new StringBuilder();
            while (text.Length < Characters)
            {
                text.Append(repeated.Length > 0 ? repeated : _repeated[random.Next(_repeated.Length)]);
            }

            foreach ((string before, string after) in random.GetItems(_frames, FramesEach))
            {
                string input = $"{before}{text}{after}";
                long start = GC.GetAllocatedBytesForCurrentThread();
                try
                {
                    _parsers[parser](input);
                }
                catch (ProblemException rejection)
                {
                    Assert.InRange(rejection.Message.Length, 1, 1000);
                }

                long used = GC.GetAllocatedBytesForCurrentThread() - start;
                Assert.True(used < BytesPerCharacter * Characters, $"{used} bytes for {before}{repeated}…{after}");
            }
        }
    }
}
