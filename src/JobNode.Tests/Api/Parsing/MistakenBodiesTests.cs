using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Api.Parsing;

public sealed class MistakenBodiesTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Json = "application/json";
    private const string OctetStream = "application/octet-stream";
    private const string UrlEncoded = "application/x-www-form-urlencoded";
    private const string Multipart = "multipart/form-data; boundary=xx";
    private const string Disposition = "Content-Disposition: form-data; name=\"data\"";
    private const string Form = $"--xx\r\n{Disposition}; filename=\"a\"\r\n\r\n{{\"text\":\"sunset\"}}\r\n--xx--\r\n";

    private static readonly NodeOptions Options = new() { DataDirectory = "" };

    public static TheoryData<string, string> Mistakes => new()
    {
        { Form, "multipart form" },
        { Form + new string('x', 5000), "multipart form" },
        { $"--xx\r\nContent-Type: text/plain\r\n{Disposition}\r\n\r\nsunset\r\n--xx--\r\n", "multipart form" },
        { "--xx\ncontent-disposition:form-data; name=data\n\nsunset\n--xx--\n", "multipart form" },
        { "[object Object]", "JavaScript" },
        { "[object FormData]", "JavaScript" },
        { "[object Promise]", "JavaScript" },
        { "[object Array Iterator]", "JavaScript" },
        { """{"data":{}}""", "serialized as JSON" },
        { """{"file":{}}""", "serialized as JSON" },
        { "{\n  \"text\": {}\n}\n", "serialized as JSON" },
        { """{"file":{"type":"Buffer","data":[115,117,110]}}""", "Buffer" },
        { """{"type":"Buffer","data":[115,117,110]}""", "Buffer" },
        { """{"type":"Buffer","data":[]}""", "Buffer" },
        { "{\n  \"type\": \"Buffer\",\n  \"data\": [\n    115\n  ]\n}", "Buffer" },
        { BufferOf(5000), "Buffer" },
        { "{}", "ArrayBuffer" },
    };

    public static TheoryData<string> Lookalikes =>
    [
        "",
        "-",
        "--",
        "---\ntitle: sunset\n---\n",
        "-- A comment in SQL\nSELECT 1;\n",
        "--xx\r\nContent-Disposition: attachment\r\n\r\n",
        $"--xx\r\n\r\n{Disposition}\r\n",
        $"A form looks like this:\r\n{Form}",
        new string('-', 5000),
        "[sunset]",
        "[object]",
        "[object of the game]",
        "[object Object]\n",
        "[object Object] was logged",
        "{}\n",
        """{"type":"invoice","data":[1,2]}""",
        """{"type":"Buffer","data":["pH 7"]}""",
        """[{"type":"Buffer","data":[1,2]}]""",
        """{"other":{}}""",
        """{"data":{"a":1}}""",
        """{"data":{},"errors":[]}""",
        """{"data":{}}""" + new string(' ', 5000) + "x",
    ];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public async Task A_mistaken_body_is_refused_unless_it_is_sent_as_bytes_or_as_a_file(string body, string hint)
    {
        foreach (string? type in (string?[])[null, Json, "text/plain;charset=UTF-8", "image/jpeg", UrlEncoded])
        {
            await AssertRefusedAsync("/enqueue", Content(body, type), hint);
        }

        await AssertRefusedAsync("/enqueue", Compressed(body, Json), hint);
        await AssertHashedAsync(body, "/enqueue", Content(body, OctetStream));
        await AssertHashedAsync(body, "/enqueue", Compressed(body, "Application/Octet-Stream; charset=binary"));
        foreach (string path in (string[])["/enqueue", "/jobs"])
        {
            await AssertHashedAsync(body, path, new MultipartFormDataContent { { Content(body, Json), "data", "a.txt" } });
        }
    }

    [Theory]
    [MemberData(nameof(Lookalikes))]
    public async Task Other_bodies_and_fields_are_hashed_exactly(string body)
    {
        await AssertHashedAsync(body, "/enqueue", Content(body, type: null));
        await AssertHashedAsync(body, "/enqueue", Compressed(body, Json));
        await AssertHashedAsync(body, "/enqueue", new FormUrlEncodedContent([new("data", body)]));
        foreach (string path in (string[])["/enqueue", "/jobs"])
        {
            await AssertHashedAsync(body, path, new MultipartFormDataContent { { new StringContent(body), "data" } });
        }
    }

    [Theory]
    [InlineData("application/json; boundary=xx")]
    [InlineData("multipart/mixed;boundary=\"xx\"")]
    [InlineData("application/octet-stream; Boundary=xx")]
    [InlineData("application/x-www-form-urlencoded; boundary=xx")]
    [InlineData("application/json, multipart/form-data; boundary=xx")]
    public Task A_raw_body_is_refused_if_its_type_has_a_boundary(string type) =>
        AssertRefusedAsync("/enqueue", Content($"A preamble\r\n{Form}", type), "has a boundary");

    [Theory]
    [InlineData("/enqueue", "data")]
    [InlineData("/enqueue", "file")]
    [InlineData("/jobs", "text")]
    public async Task An_object_in_a_field_is_refused_unless_the_part_has_a_filename(string path, string field)
    {
        foreach (string text in (string[])["[object Object]", "{}", BufferOf(3), BufferOf(5000)])
        {
            await AssertRefusedAsync(path, new MultipartFormDataContent { { new StringContent(text), field } }, "JavaScript");
            await AssertHashedAsync(
                text, path, Content($"--xx\r\n{Disposition}; filename=\"\"\r\n\r\n{text}\r\n--xx--", Multipart));
        }
    }

    [Fact]
    public async Task An_object_in_a_url_encoded_form_is_refused()
    {
        // The last form is too large to be buffered.
        foreach (string text in (string[])["[object File]", "{}", BufferOf(3), BufferOf(500_000)])
        {
            await AssertRefusedAsync("/enqueue", new FormUrlEncodedContent([new("data", text)]), "JavaScript");
        }
    }

    [Fact]
    public async Task Job_lines_may_have_any_text_but_must_not_be_a_mislabeled_form()
    {
        await AssertHashedAsync("[object Object]", "/jobs", Content("""{"text":"[object Object]"}""", $"{Json}; boundary=NL"));
        await AssertRefusedAsync("/jobs", Content(Form, Json), "multipart form");
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public async Task A_mistake_is_found_however_its_bytes_arrive(string body, string hint)
    {
        for (int seed = 0; seed < 20; seed++)
        {
            HttpContext http = ArrivingForm.Request(Encoding.UTF8.GetBytes(body), new Random(seed));
            Task check = MistakenBodies.CheckRawAsync(http, Options).AsTask();
            Assert.Contains(hint, (await Assert.ThrowsAsync<ProblemException>(() => check)).Message);
        }
    }

    [Theory]
    [MemberData(nameof(Lookalikes))]
    [InlineData("[a line break might begin the boundary\r\n--x")]
    public async Task The_check_leaves_every_byte_to_be_hashed_however_they_arrive(string body)
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            HttpContext http = ArrivingForm.Request(Encoding.UTF8.GetBytes(body), random);
            await MistakenBodies.CheckRawAsync(http, Options);
            Assert.Equal(body, await ArrivingForm.ReadContentAsync(http.Request.BodyReader, random));

            byte[] bytes = Encoding.UTF8.GetBytes($"--yy\r\n{Disposition}\r\n\r\n{body}\r\n--yy--\r\n");
            MultipartPipeReader form = ArrivingForm.Open(bytes, "yy", random);
            await MistakenBodies.CheckPartAsync((await FormPart.ReadNextAsync(form))!, http, Options);
            Assert.Equal(body, await ArrivingForm.ReadContentAsync(form, random));
            Assert.Null(await FormPart.ReadNextAsync(form));
        }
    }

    private static string BufferOf(int bytes) =>
        $$"""{"type":"Buffer","data":[{{string.Join(',', Enumerable.Repeat(115, bytes))}}]}""";

    private static ByteArrayContent Content(string body, string? type) => Content(Encoding.UTF8.GetBytes(body), type);

    private static ByteArrayContent Content(byte[] body, string? type)
    {
        var content = new ByteArrayContent(body);
        if (type is not null)
        {
            content.Headers.TryAddWithoutValidation("Content-Type", type);
        }

        return content;
    }

    private static ByteArrayContent Compressed(string body, string type)
    {
        var bytes = new MemoryStream();
        using (var encoder = new BrotliStream(bytes, CompressionLevel.Fastest))
        {
            encoder.Write(Encoding.UTF8.GetBytes(body));
        }

        ByteArrayContent content = Content(bytes.ToArray(), type);
        content.Headers.ContentEncoding.Add("br");
        return content;
    }

    private async Task AssertRefusedAsync(string path, HttpContent body, string hint)
    {
        HttpResponseMessage response = await node.Http.PostAsync($"{path}?iterations=1", body);
        Assert.Contains(OctetStream, await response.Content.ReadAsStringAsync());
        await OneNode.AssertProblemAsync(response, 400, "request-malformed", hint);
    }

    private async Task AssertHashedAsync(string data, string path, HttpContent body)
    {
        string id = (await node.Http.PostAsync($"{path}?iterations=1", body)).Read(ApiJson.Default.EnqueuedJob).Id;
        Assert.Equal(Convert.ToHexStringLower(SHA512.HashData(Encoding.UTF8.GetBytes(data))), (await node.ReadAsync(id)).Result);
    }
}
