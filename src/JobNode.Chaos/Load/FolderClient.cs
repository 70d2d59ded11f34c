using System.Text.Json;

namespace JobNode.Chaos.Load;

/// <summary>
/// Sends folders as <c>jobnode enqueue</c> does: begins a run, submits digests that their paths identify, and finishes. Some
/// folders get a sender without a run instead.
/// </summary>
internal sealed class FolderClient(string name, RequestSender sender, History history, Report report, Random random)
{
    private int _folders;

    /// <summary>The batch of the last folder, and the files that its list must hold.</summary>
    private (string Batch, SentJob[] Files) _last = ("", []);

    public Task SendFolderAsync(bool asRun)
    {
        string batch = $"{name}.f{_folders++}";

        // Files with the settings of the first share a command.
        (ulong Iterations, bool IsSha256)[] settings =
            [.. Enumerable.Range(0, 2).Select(_ => ((ulong)random.Next(1, 60), random.Next(2) == 0))];
        SentJob[] files = [.. random.GetItems(settings, random.Next(2, 12)).Select(
            (each, file) => new SentJob($"{batch}.{file}", 0, each.Iterations)
            {
                Batch = batch,
                IsSha256 = each.IsSha256,
                MayExist = true,
            })];
        Array.ForEach(files, history.RecordSend);
        return asRun ? RunTwiceAsync(batch, files) : SendWithoutRunAsync(batch, files);
    }

    /// <summary>Checks that the last folder's batch still lists its files.</summary>
    public Task VerifyLastAsync() => VerifyAsync(_last.Batch, _last.Files, senders: null);

    private async Task SendWithoutRunAsync(string batch, SentJob[] files)
    {
        string query = $"batch={batch}&source=folder";
        int unknownBefore = sender.UnknownOutcomes;
        await sender.CallAsync($"sender-begin {batch}", HttpMethod.Post, $"senders?{query}&files={files.Length}");
        bool mayBeginLate = sender.UnknownOutcomes > unknownBefore;
        for (int repeats = random.Next(1, 3); repeats > 0; repeats--)
        {
            await SendFilesAsync(batch, query, files);
        }

        await sender.CallAsync($"sender-renew {batch}", HttpMethod.Put, $"senders?{query}");
        await VerifyAsync(batch, files, senders: 1);
        await sender.CallAsync($"sender-finish {batch}", HttpMethod.Delete, $"senders?{query}");
        await VerifyAsync(batch, files, senders: mayBeginLate ? null : 0);
    }

    /// <summary>The second run lacks some files, which must leave the batch's list.</summary>
    private async Task RunTwiceAsync(string batch, SentJob[] files)
    {
        await RunAsync(batch, "first", files, superseded: 0);
        int deleted = random.Next(files.Length);
        await RunAsync(batch, "second", files[deleted..], deleted);
    }

    private async Task RunAsync(string batch, string id, SentJob[] files, int superseded)
    {
        string query = $"batch={batch}&source=folder&run=";
        string begin = $"senders?{query}{batch}.{id}&files={files.Length}";
        if (await sender.CallAsync($"run-begin {batch}", HttpMethod.Post, begin) is not { } begun)
        {
            return;
        }

        query += Uri.EscapeDataString(JsonElement.Parse(begun).GetProperty("run").GetString()!);
        await SendFilesAsync(batch, query, files);
        if (await sender.CallAsync($"run-finish {batch}", HttpMethod.Delete, $"senders?{query}") is { } finished
            && JsonElement.Parse(finished).GetProperty("superseded").GetInt32() != superseded)
        {
            report.Fail(Anomaly.Other, $"the {id} run of batch {batch} should supersede {superseded} jobs: {finished}");
        }

        await VerifyAsync(batch, files, senders: 0);
    }

    /// <summary>A file that is sent again must get the same ID, which the history checks.</summary>
    private async Task SendFilesAsync(string batch, string query, SentJob[] files)
    {
        string lines = string.Concat(files.Select(file => $"{{\"digest\":\"{Oracle.Digest(file)}\",\"name\":\"{file.Text}\","
            + $"\"iterations\":{file.Iterations},\"hash\":\"{(file.IsSha256 ? "sha256" : "sha512")}\"}}\n"));
        double begin = history.Now;
        foreach ((SentJob file, string id) in files.Zip(await sender.EnqueueAllAsync($"files {batch}", $"jobs?{query}", lines)))
        {
            history.RecordAccept(file, id, new Attempt($"files {batch}", begin, history.Now));
        }
    }

    private async Task VerifyAsync(string batch, SentJob[] files, int? senders)
    {
        _last = (batch, files);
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
