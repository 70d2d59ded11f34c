using System.Text.Json;

namespace JobNode.Chaos.Load;

/// <summary>
/// Sends folders as <c>jobnode enqueue</c> does: announces a sender, submits digests that their paths identify, and finishes.
/// </summary>
internal sealed class FolderClient(string name, RequestSender sender, History history, Report report, Random random)
{
    private int _runs;

    public async Task SendFolderAsync()
    {
        string batch = $"{name}.f{_runs++}";
        string run = $"batch={batch}&source=folder";
        SentJob[] files = [.. Enumerable.Range(0, random.Next(1, 8)).Select(
            file => new SentJob($"{batch}.{file}", 0, (ulong)random.Next(1, 60))
            {
                Batch = batch,
                IsSha256 = random.Next(2) == 0,
                MayExist = true,
            })];
        string lines = string.Concat(files.Select(file => $"{{\"digest\":\"{Oracle.Digest(file)}\",\"name\":\"{file.Text}\","
            + $"\"iterations\":{file.Iterations},\"hash\":\"{(file.IsSha256 ? "sha256" : "sha512")}\"}}\n"));

        int unknownBefore = sender.UnknownOutcomes;
        await sender.CallAsync($"sender-begin {batch}", HttpMethod.Post, $"senders?{run}&files={files.Length}");
        bool mayBeginLate = sender.UnknownOutcomes > unknownBefore;
        Array.ForEach(files, history.RecordSend);

        // A repeated run must get the same IDs, which the history checks.
        for (int repeats = random.Next(1, 3); repeats > 0; repeats--)
        {
            double begin = history.Now;
            foreach ((SentJob file, string id) in files.Zip(await sender.EnqueueAllAsync($"files {batch}", $"jobs?{run}", lines)))
            {
                history.RecordAccept(file, id, new Attempt($"files {batch}", begin, history.Now));
            }
        }

        await sender.CallAsync($"sender-renew {batch}", HttpMethod.Put, $"senders?{run}");
        await VerifyAsync(batch, files, senders: 1);
        await sender.CallAsync($"sender-finish {batch}", HttpMethod.Delete, $"senders?{run}");
        await VerifyAsync(batch, files, senders: mayBeginLate ? null : 0);
    }

    private async Task VerifyAsync(string batch, SentJob[] files, int? senders)
    {
        double begin = history.Now;
        if (await sender.CallAsync($"results {batch}", HttpMethod.Get, $"results?batch={batch}") is not { } text)
        {
            return;
        }

        using JsonDocument json = JsonDocument.Parse(text);
        JobRow[] rows = [.. json.RootElement.GetProperty("jobs").EnumerateArray().Select(JobRow.From)];
        Array.ForEach(rows, row => history.RecordRead(row.Id, row, new Attempt($"results {batch}", begin, history.Now)));
        if (!rows.Select(row => row.Id).Order().SequenceEqual(files.Select(file => file.Observed?.Id).Order())
            || (senders is not null && json.RootElement.GetProperty("senders").GetArrayLength() != senders))
        {
            report.Fail(Anomaly.Other, $"batch {batch} should have {files.Length} jobs and {senders} senders: {text}");
        }
    }
}
