namespace JobNode.Soak;

/// <summary>A folder that is sent again and again. Its jobs never finish, so each repeat changes all of their labels.</summary>
internal sealed class Folder(Voters voters, SoakClient client)
{
    public const string Batch = "folder";
    public const string Iterations = "1000000000000000";

    /// <summary>The old values of this many labels exceed a voter's allowance for snapshots.</summary>
    private const int Files = 25_000;

    private readonly string _path = voters.PathOf("folder");
    private string _ids = "";
    private volatile Task _repeating = Task.CompletedTask;

    public int Repeats { get; private set; }

    public async Task CreateAsync()
    {
        Directory.CreateDirectory(_path);
        for (int file = 0; file < Files; file++)
        {
            File.OpenHandle(Path.Combine(_path, $"{file}"), FileMode.CreateNew, FileAccess.Write).Dispose();
        }

        await PauseAsync();
        _ids = await SendAsync();
    }

    public Task PauseAsync() => client.ChangeAsync("pause", $"batch={Batch}");

    /// <summary>Waits for a repeat, which would otherwise replace the cancelled jobs.</summary>
    public async Task CancelAsync()
    {
        await _repeating;
        await client.ChangeAsync("cancel", $"batch={Batch}");
    }

    /// <summary>It may be refused while other jobs are.</summary>
    public Task RepeatAsync(TimeSpan after) => _repeating = SendAndCompareAsync(after);

    private async Task SendAndCompareAsync(TimeSpan delay)
    {
        await Task.Delay(delay);

        // The producer may send nothing meanwhile, so its last enqueue counts too.
        bool wasRefused = client.Refusal is not null;
        int refusals = client.Refusals.Values.Sum();
        try
        {
            SoakException.ThrowIf(await SendAsync() != _ids, "jobs are lost or doubled: a repeated folder got other IDs");
            Repeats++;
        }
        catch (InvalidOperationException error) when (wasRefused || client.Refusals.Values.Sum() > refusals)
        {
            Console.WriteLine($"         the folder was refused: {error.Message.Trim()}");
        }
    }

    private Task<string> SendAsync() => voters.RunCommandAsync("enqueue", _path, "--iterations", Iterations, "--batch", Batch);
}
