using System.Text;
using JobNode.Api;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs.Text;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Api.Parsing;

public sealed class QueryTests
{
    [Theory]
    [InlineData("Cafe\u0301", "Café")]
    [InlineData("\u1112\u1161\u11ab\u1100\u1173\u11af", "한글")]
    [InlineData("e\u0302\u0323", "ệ")]
    [InlineData("\u1e0b\u0323", "\u1e0d\u0307")]
    [InlineData("a\u0327\u0301", "á\u0327")]
    [InlineData("\u0438\u0306 \u3046\u3099", "й ゔ")]
    [InlineData(" night\u00a0 ", "night")]
    [InlineData("Отчёт 😀 100%25", "Отчёт 😀 100%25")]
    [InlineData(null, "")]
    public void Names_are_trimmed_and_normalized_to_NFC(string? written, string name) =>
        Assert.Equal(name, Names.Normalize(written));

    [Theory]
    [InlineData("Cafe\u0301.txt")]
    [InlineData("notes ")]
    [InlineData(" a  b")]
    public void A_job_keeps_its_exact_file_name_so_that_sha512sum_finds_the_file(string name)
    {
        Assert.Equal(name, Names.SanitizeFileName(name));
        Assert.Equal(name, Names.ParseJobName(name));
        Assert.Equal(name.Trim(), Names.ParseJobName($"{name.Trim()}\r\n"));
        Assert.Equal("", Names.ParseJobName(" "));
    }

    [Fact]
    public void A_long_file_name_is_truncated_at_a_grapheme_boundary_instead_of_rejected()
    {
        string name = Names.SanitizeFileName(new string('x', 253) + "e\u0301\u0327.txt");
        Assert.Equal(253, name.Length);
        Assert.Equal(255, Encoding.UTF8.GetByteCount(Names.SanitizeFileName("x" + new string('é', 200))));
        Assert.Equal("a b", Names.SanitizeFileName("a\nb"));
        Assert.Throws<ProblemException>(() => Names.Normalize(new string('x', 256)));
    }

    [Fact]
    public void A_blank_batch_name_is_rejected_because_it_would_match_all_results()
    {
        Assert.Equal([UInt128.Zero], LegacySpellings.BatchKeys(""));
        Assert.Contains("omit it", Assert.Throws<ProblemException>(() => LegacySpellings.BatchKeys(" ")).Message);
    }

    [Theory]
    [InlineData("Café", "Cafe\u0301")]
    [InlineData("한글 ệ", "\u1112\u1161\u11ab\u1100\u1173\u11af e\u0323\u0302")]
    public void Names_decompose_to_NFD(string name, string nfd) => Assert.Equal(nfd, UnicodeNfc.Decompose(name));

    [Theory]
    [InlineData("text/plain", true)]
    [InlineData("text/plain, */*;q=0.01", false)]
    [InlineData("text/plain, application/json, text/json", false)]
    [InlineData("text/plain; charset=utf-8, application/json;q=0.5", true)]
    [InlineData("application/json;q=0.5, text/plain;q=0.9", true)]
    [InlineData("application/json, text/plain, */*", false)]
    [InlineData("text/html, application/xhtml+xml, */*;q=0.8", false)]
    [InlineData("text/plain;q=0, */*", false)]
    [InlineData("*/*", false)]
    [InlineData("", false)]
    [InlineData("nonsense", false)]
    public void The_client_chooses_between_text_and_json(string accept, bool wantsText)
    {
        var http = new DefaultHttpContext { Request = { Headers = { Accept = accept } } };
        Assert.Equal(wantsText, Query.WantsText(http.Request));
    }

    [Theory]
    [InlineData("data=Hello", "Hello")]
    [InlineData("data=Hello World!", "Hello World!")]
    [InlineData("data=Hello+World%21", "Hello World!")]
    [InlineData("data=café 😀", "café 😀")]
    [InlineData("iterations=3&batch=night&data=a=b", "a=b")]
    [InlineData("Data=", "")]
    [InlineData("data=100%", "100%")]
    [InlineData("data=we are sure of this, at least 100% of 50%2 and 5%25", "we are sure of this, at least 100% of 50%2 and 5%")]
    [InlineData("data=Dear all,\r\n\tx = 1\n\nBye&iterations=3&batch=night", "Dear all,\r\n\tx = 1\n\nBye")]
    [InlineData("data=Hello&", "Hello")]
    [InlineData("data=Hello&priority=&submit=Send", "Hello")]
    [InlineData("{\"data\":1}", null)]
    [InlineData("name=value\nother=value\n", null)]
    [InlineData("PATH=/bin\nHOME=/root\n", null)]
    [InlineData("PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nNAME=\"Debian\"\n", null)]
    [InlineData("SGVsbG8=", null)]
    [InlineData("SGVsbA==", null)]
    [InlineData("data=Hello\n", "unclear")]
    [InlineData("data=/srv\nlogs=/var/log", "unclear")]
    [InlineData("data=\0\u0001", "unclear")]
    [InlineData("data=AT&T", "unclear")]
    [InlineData("message=Hello", "unclear")]
    [InlineData("message=100%", "unclear")]
    public void A_form_is_distinguished_from_a_raw_file_and_an_ambiguous_body_is_rejected(string body, string? data)
    {
        var fields = new JobFields();
        if (data == "unclear")
        {
            string message = Assert.Throws<ProblemException>(
                () => UrlEncodedForm.Parse(Encoding.UTF8.GetBytes(body), isComplete: true, fields)).Message;
            Assert.Contains("octet-stream", message);
            return;
        }

        byte[]? read = UrlEncodedForm.Parse(Encoding.UTF8.GetBytes(body), isComplete: true, fields);
        Assert.Equal(data, read is null ? null : Encoding.UTF8.GetString(read));
        Assert.Equal(body.Contains("batch") ? ("3", "night") : default, (fields.Iterations, fields["batch"]));
    }

    [Fact]
    public void Encoded_fields_may_have_any_bytes() =>
        Assert.Equal([0xff, 0, (byte)'a'], UrlEncodedForm.Parse("data=%FF%00a"u8.ToArray(), isComplete: true, new JobFields()));

    [Theory]
    [InlineData("1E 06", 1_000_000)]
    [InlineData("1e+06", 1_000_000)]
    [InlineData("2.5e 3", 2500)]
    public void A_plus_sign_decoded_as_a_space_is_restored(string text, ulong number) =>
        Assert.Equal(number, Query.ParseIterations(text, 1_000_000));

    [Fact]
    public void Top_and_limit_are_clamped_to_their_maximums()
    {
        Assert.Equal((10, 4096, 4096), (Query.ParseTop("10"), Query.ParseTop("4097"), Query.ParseTop("1e9")));
        Assert.Equal((10, 100, 1000), (Query.ParseLimit("10"), Query.ParseLimit(null), Query.ParseLimit("5000")));
    }

    [Fact]
    public void Empty_form_fields_count_as_unset() =>
        Assert.Equal((0, false, TimeSpan.Zero), (Query.ParsePriority(""), Query.ParseProof(""), Query.ParseWait("")));

    [Fact]
    public void Keys_may_be_in_quotation_marks()
    {
        Assert.Equal(Query.ParseKey("k", "enqueue"), Query.ParseKey("\"k\"", "enqueue"));
        Assert.NotEqual(Query.ParseKey("k", "enqueue", 1), Query.ParseKey("k", "enqueue", 2));
        Assert.Equal(
            LegacySpellings.KeyVariants("k", "enqueue", 2), LegacySpellings.KeyVariants("\"k\"", "enqueue", 2).Reverse());
    }
}
