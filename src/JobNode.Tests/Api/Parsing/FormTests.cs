using System.Net;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Parsing;

/// <summary>Every part of a form becomes a job, a setting or an error.</summary>
public sealed class FormTests(OneNode node) : IClassFixture<OneNode>
{
    [Theory]
    [Seeds(3_000, quick: 300, First = 0, GroupSize = 3_000)]
    public async Task Random_forms_in_random_segments_mean_what_their_sender_meant(int firstSeed, int count)
    {
        foreach (int seed in Enumerable.Range(firstSeed, count))
        {
            var form = new RandomForm(seed);
            var fields = new JobFields();
            List<(string Name, string Content)>? files = await ReadAsync(form, fields, new Random(seed));
            Assert.True(form.IsValid == files is not null, $"seed {seed}, valid: {form.IsValid}\n{form.Text}");
            if (files is not null)
            {
                Assert.Equal(form.Files.Select(file => (seed, file.Content)), files.Select(file => (seed, file.Content)));
                Assert.All(form.Files.Zip(files), pair => Assert.Equal(pair.First.Name ?? pair.Second.Name, pair.Second.Name));
                Assert.Equal((seed, form.Priority, null), (seed, fields["priority"], fields["batch"]));
            }
        }
    }

    [Theory]
    [InlineData("/enqueue", 1)]
    [InlineData("/jobs", int.MaxValue)]
    [SystemTest]
    public async Task A_random_form_becomes_exactly_its_jobs_or_an_error(string path, int maxFiles)
    {
        for (int seed = 0; seed < 60; seed++)
        {
            var form = new RandomForm(seed);
            using var body = new ByteArrayContent(form.Bytes);
            body.Headers.TryAddWithoutValidation("Content-Type", $"multipart/form-data; boundary=\"{form.Boundary}\"");
            using HttpResponseMessage response = await node.Http.PostAsync($"{path}?iterations=1", body);
            bool isAccepted = form.IsValid && form.Files.Count > 0 && form.Files.Count <= maxFiles;
            Assert.Equal((seed, isAccepted ? HttpStatusCode.OK : HttpStatusCode.BadRequest), (seed, response.StatusCode));
            Assert.Equal(
                form.Files.Where(_ => isAccepted)
                    .Select(file => (seed, Convert.ToHexStringLower(SHA512.HashData(Encoding.Latin1.GetBytes(file.Content))))),
                (await node.Cluster.PullAsync(0, 10)).Select(job => (seed, job.Result)));
        }
    }

    /// <returns>Null if the form is rejected.</returns>
    private static async Task<List<(string Name, string Content)>?> ReadAsync(RandomForm form, JobFields fields, Random random)
    {
        MultipartPipeReader reader = ArrivingForm.Open(form.Bytes, form.Boundary, random);
        var files = new List<(string Name, string Content)>();
        try
        {
            while (await FormPart.ReadNextAsync(reader) is { } part)
            {
                if (!await part.TryReadSettingAsync(fields)
                    && await ArrivingForm.ReadContentAsync(part.Body, random) is var content
                    && !(part.MayBePlaceholder && content.Length == 0))
                {
                    files.Add((part.FileName ?? "", content));
                }
            }
        }
        catch (ProblemException)
        {
            return null;
        }

        return files;
    }
}
