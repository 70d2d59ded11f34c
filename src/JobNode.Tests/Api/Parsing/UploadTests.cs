using System.IO.Compression;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Parsing;

public sealed class UploadTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Form = "multipart/form-data; boundary=xx";

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(111)]
    [InlineData(112)]
    [InlineData(128)]
    [InlineData(129)]
    [InlineData(65_536)]
    [InlineData(65_537)]
    [InlineData(1_000_000)]
    [InlineData(6_000_001)]
    public async Task A_raw_body_and_a_form_give_the_digest_of_the_data(int length)
    {
        byte[] body = new byte[length];
        new Random(length).NextBytes(body);
        using HttpResponseMessage raw = await node.PutAsync(new ByteArrayContent(body), "iterations=1");
        using var form = new MultipartFormDataContent { { new ByteArrayContent(body), "file", "name.bin" } };
        using HttpResponseMessage inForm = await node.PutAsync(form, "iterations=1");

        string expected = Convert.ToHexStringLower(SHA512.HashData(body));
        Assert.Equal(expected, (await node.ReadAsync(raw.Read(ApiJson.Default.EnqueuedJob).Id)).Result);
        Assert.Equal(expected, (await node.ReadAsync(inForm.Read(ApiJson.Default.EnqueuedJob).Id)).Result);
    }

    [Fact]
    public async Task Concurrent_uploads_get_their_own_digests_beside_stalled_and_aborted_ones()
    {
        var stalled = new List<TcpClient>();
        for (int i = 0; i < 20; i++)
        {
            stalled.Add(new TcpClient("127.0.0.1", new Uri(node.Url).Port));
            await stalled[i].GetStream().WriteAsync(Encoding.ASCII.GetBytes(
                "PUT /enqueue?iterations=1 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999\r\n\r\n"
                + new string('x', 50_001)));
        }

        await Task.WhenAll(RandomFiles(64).Select(async (file, i) =>
        {
            HttpContent body = new ByteArrayContent(file);
            body = i % 2 == 0 ? body : new MultipartFormDataContent { { body, "data", "file" } };
            Task<HttpResponseMessage> sending = node.PutAsync(body, "iterations=1");
            stalled[i % 10].Dispose();
            Assert.Equal(Hash(file), (await node.ReadAsync((await sending).Read(ApiJson.Default.EnqueuedJob).Id)).Result);
        }));
        stalled.ForEach(client => client.Dispose());
        await node.Cluster.PullAsync(0, 4096);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_files_of_one_request_get_their_own_digests_and_keep_their_order(bool isForm)
    {
        byte[][] files = [.. RandomFiles(60), new byte[5 << 20], []];
        using var form = new MultipartFormDataContent();
        Array.ForEach(files, file => form.Add(new ByteArrayContent(file), "data", "file"));
        using var lines = new StringContent(
            string.Concat(files.Select(file => $"{{\"data\":\"{Convert.ToBase64String(file)}\"}}\n")));
        using HttpResponseMessage response = await node.Http.PostAsync("/jobs?iterations=1&name=own", isForm ? form : lines);
        string[] ids = [.. (await response.Content.ReadAsStringAsync()).Trim().Split('\n').Select(line => line.Split('"')[3])];

        Assert.Equal(
            ids.Zip(files, (id, file) => (id, Hash(file))),
            (await node.Cluster.PullAsync(0, 4096)).Where(job => job.Name == "own").Select(job => (job.Id, job.Result)));
    }

    [Theory]
    [InlineData("multipart/form-data", "x", "multipart-malformed", "boundary")]
    [InlineData(
        Form, "--xx\r\nContent-Disposition: form-data; name=\"other\"\r\n\r\nhi\r\n--xx--\r\n", "body-field-missing", "data")]
    [InlineData(Form, "--xx--\r\n", "body-field-missing", "data")]
    [InlineData(Form, "--xx\r\nContent-Disposition: form-data; name=\"data\"\r\n\r\nhi", "body-truncated", "ended early")]
    [InlineData(Form, "--xx\r\nContent-Disposition: form-data; name=\"data\"\r\n\r\nhi\r\n--xx", "body-truncated", "ended early")]
    [InlineData(Form, "--xx\r\nno colon here\r\n\r\nhi\r\n--xx--\r\n", "multipart-malformed", "curl -X PUT")]
    [InlineData(Form, "nothing like a form", "body-truncated", "ended early")]
    [InlineData(Form, "", "body-truncated", "ended early")]
    public async Task Errors_about_forms_say_what_to_send(string contentType, string body, string type, string hint)
    {
        var content = new ByteArrayContent(Encoding.ASCII.GetBytes(body));
        content.Headers.TryAddWithoutValidation("Content-Type", contentType);
        await OneNode.AssertProblemAsync(await node.PutAsync(content), 400, type, hint);
    }

    [Fact]
    public async Task Fields_of_a_form_are_settings_of_the_job()
    {
        using var file = TempPath.CreateFile();
        string response = await OneNode.CurlAsync(
            $"{node.Url}/enqueue",
            "-F",
            $"data=@{file};filename=\"a\\\"b%41.txt\"",
            "-F",
            "iterations=4",
            "-F",
            "batch=photos",
            "-F",
            "priority=5");
        JobView job = await node.ReadAsync(response.Split('"')[3]);
        Assert.Equal((4UL, "photos", 5, "a\"b%41.txt"), (job.Iterations, job.Batch, job.Priority, job.Name));
    }

    [Theory]
    [InlineData("a", "b", "multipart-malformed", "POST /jobs")]
    [InlineData("a", null, "parameter-invalid", "did you mean \"batch\"")]
    public async Task A_form_with_several_files_or_a_misspelled_field_is_rejected(
        string one, string? two, string type, string hint)
    {
        using var form = new MultipartFormDataContent { { new StringContent(one), "data", "1" } };
        form.Add(new StringContent(two ?? "x"), two is null ? "bacth" : "data");
        await OneNode.AssertProblemAsync(await node.PutAsync(form), 400, type, hint);
    }

    [Fact]
    public async Task An_extended_file_name_is_decoded_and_an_empty_file_input_is_ignored()
    {
        const string Part = "--xx\r\nContent-Disposition: form-data; name=\"data\"; ";
        string json = await SendAsync($"{Part}filename*=utf-8''na%C3%AFve.txt\r\n\r\nx\r\n--xx--\r\n");
        Assert.Equal("naïve.txt", (await node.ReadAsync(json.Split('"')[3])).Name);
        Assert.Contains("body-field-missing", await SendAsync($"{Part}filename=\"\"\r\n\r\n\r\n--xx--\r\n"));

        async Task<string> SendAsync(string body)
        {
            var content = new StringContent(body);
            content.Headers.ContentType = MediaTypeHeaderValue.Parse(Form);
            using HttpResponseMessage response = await node.PutAsync(content);
            return await response.Content.ReadAsStringAsync();
        }
    }

    [Fact]
    public async Task Curl_sends_a_field_or_a_file_with_the_same_content_type()
    {
        using var file = TempPath.CreateFile();
        byte[] large = [.. "a=b\n"u8, .. new byte[3 << 20]];
        await File.WriteAllBytesAsync(file, large);
        string url = $"{node.Url}/enqueue?iterations=1";
        Assert.Equal(Hash("Hello"u8), await ResultAsync("-d", "data=Hello", url));
        Assert.Equal(Hash("Hello"u8), await ResultAsync("-d", "data=Hello", "-d", "iterations=1", $"{node.Url}/enqueue"));
        Assert.Equal(Hash("Hello"u8), await ResultAsync("-d", "Hello", url));
        Assert.Equal(Hash(large), await ResultAsync("--data-binary", $"@{file}", url));
        Assert.Contains("octet-stream", await OneNode.CurlAsync("-d", "message=Hello", url));
        Assert.EndsWith(
            " connects: 0", await OneNode.CurlAsync("-w", " connects: %{num_connects}", "-d", "message=Hello", url, url));
        Assert.Contains("iterations-missing", await OneNode.CurlAsync("--data-binary", $"@{file}", $"{node.Url}/enqueue"));

        async Task<string?> ResultAsync(params string[] arguments) =>
            (await node.ReadAsync((await OneNode.CurlAsync(arguments)).Split('"')[3])).Result;
    }

    [Theory]
    [InlineData(1_000_000, "iterations=1")]
    [InlineData(3_000_001, "priority=1")]
    public async Task Encoded_fields_may_have_data_of_any_length(int length, string setting)
    {
        byte[] data = new byte[length];
        new Random(length).NextBytes(data);
        using var file = TempPath.CreateFile();
        await File.WriteAllBytesAsync(file, data);
        foreach (string[] fields in (string[][])[
            ["-d", setting, "--data-urlencode", $"data@{file}"], ["--data-urlencode", $"data@{file}", "-d", setting]])
        {
            string response = await OneNode.CurlAsync([.. fields, $"{node.Url}/enqueue?iterations=1"]);
            Assert.Equal(Hash(data), (await node.ReadAsync(response.Split('"')[3])).Result);
        }

        await File.WriteAllBytesAsync(file, [.. "data="u8, .. data]);
        Assert.Contains("octet-stream", await OneNode.CurlAsync("--data-binary", $"@{file}", $"{node.Url}/enqueue?iterations=1"));
    }

    [Fact]
    public async Task An_html_form_may_have_a_button_and_empty_fields()
    {
        using var form = new MultipartFormDataContent
        {
            { new StringContent("30000"), "MAX_FILE_SIZE" },
            { new StringContent("a"), "data", "a.txt" },
            { new StringContent(""), "priority" },
            { new StringContent(""), "proof" },
            { new StringContent("Send"), "submit" },
        };
        using HttpResponseMessage response = await node.PutAsync(form);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    [Theory]
    [InlineData("bytes 500-999/1000", 400)]
    [InlineData("bytes 0-499/1000", 400)]
    [InlineData("nonsense", 400)]
    [InlineData("bytes 0-0/1", 200)]
    public async Task A_partial_upload_is_rejected(string range, int status)
    {
        var content = new ByteArrayContent([1]);
        content.Headers.TryAddWithoutValidation("Content-Range", range);
        using HttpResponseMessage response = await node.PutAsync(content);
        Assert.Equal(status, (int)response.StatusCode);
    }

    [Fact]
    [SystemTest]
    public async Task A_client_that_sends_everything_before_reading_still_sees_the_rejection()
    {
        const int Segments = 14;
        using var client = new TcpClient();
        await client.ConnectAsync("127.0.0.1", new Uri(node.Url).Port);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync(Encoding.ASCII.GetBytes(
            $"PUT /enqueue?iterations=0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: {Segments}\r\nConnection: close\r\n\r\n"));
        for (int i = 0; i < Segments; i++)
        {
            // Real time: Kestrel itself would reset the connection after five seconds on the system clock.
            await RealTime.DelayAsync(500);
            await stream.WriteAsync(new byte[1]);
        }

        Assert.Contains("iterations-invalid", await new StreamReader(stream).ReadToEndAsync());
    }

    [Theory]
    [InlineData("gzip")]
    [InlineData("x-gzip")]
    [InlineData("deflate")]
    [InlineData("br")]
    [InlineData("identity")]
    [InlineData("deflate, gzip")]
    public async Task A_compressed_body_is_hashed_after_decoding_and_rejected_if_corrupt(string encoding)
    {
        byte[] data = new byte[500_000];
        new Random(1).NextBytes(data.AsSpan(0, 100_000));
        byte[] body = encoding.Split(", ").Aggregate(data, Compress);
        using HttpResponseMessage whole = await SendAsync(body);
        string id = (await whole.Content.ReadAsStringAsync()).Split('"')[3];
        Assert.Equal(Hash(data), (await node.ReadAsync(id)).Result);
        if (encoding != "identity")
        {
            await OneNode.AssertProblemAsync(await SendAsync(body[..^20]), 400, "request-malformed", encoding);
            await OneNode.AssertProblemAsync(await SendAsync("not compressed"u8.ToArray()), 400, "request-malformed", encoding);
        }

        async Task<HttpResponseMessage> SendAsync(byte[] bytes)
        {
            var content = new ByteArrayContent(bytes);
            content.Headers.TryAddWithoutValidation("Content-Encoding", encoding);
            return await node.PutAsync(content, "iterations=1");
        }
    }

    [Fact]
    [SystemTest]
    public async Task The_size_limit_applies_after_decompression_and_unknown_encodings_are_rejected()
    {
        var bomb = new ByteArrayContent(Compress(new byte[OneNode.MaxBodyBytes + 1], "gzip"));
        bomb.Headers.TryAddWithoutValidation("Content-Encoding", "gzip");
        await OneNode.AssertProblemAsync(await node.PutAsync(bomb), 413, "body-too-large");
        var unknown = new ByteArrayContent([1]);
        unknown.Headers.TryAddWithoutValidation("Content-Encoding", "zstd");
        await OneNode.AssertProblemAsync(await node.PutAsync(unknown), 415, "encoding-unknown", "gzip, deflate or br");
    }

    [Fact]
    public async Task A_body_over_the_limit_is_rejected()
    {
        var large = new StreamContent(new MemoryStream(new byte[1]));
        large.Headers.ContentLength = OneNode.MaxBodyBytes + 1;
        using var request = new HttpRequestMessage(HttpMethod.Put, "/enqueue?iterations=3") { Content = large };
        request.Headers.ExpectContinue = true;
        await OneNode.AssertProblemAsync(await node.Http.SendAsync(request), 413, "body-too-large", "--max-body");
    }

    private static byte[][] RandomFiles(int count)
    {
        var random = new Random(count);
        byte[][] files = [.. Enumerable.Range(0, count).Select(_ => new byte[random.Next(300_000)])];
        Array.ForEach(files, random.NextBytes);
        return files;
    }

    private static string Hash(ReadOnlySpan<byte> data) => Convert.ToHexStringLower(SHA512.HashData(data));

    private static byte[] Compress(byte[] data, string encoding)
    {
        var compressed = new MemoryStream();
        using (Stream stream = encoding switch
        {
            "br" => new BrotliStream(compressed, CompressionLevel.Fastest),
            "deflate" => new ZLibStream(compressed, CompressionLevel.Fastest),
            "identity" => new BufferedStream(compressed),
            _ => new GZipStream(compressed, CompressionLevel.Fastest),
        })
        {
            stream.Write(data);
        }

        return compressed.ToArray();
    }
}
