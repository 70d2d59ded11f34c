using System.Diagnostics;

namespace JobNode.Harness;

/// <summary>A program that has run to its end.</summary>
internal sealed record Subprocess(int Code, string Output, string Errors)
{
    /// <summary>Runs a program and returns its standard output. Throws if it exits with a nonzero code.</summary>
    public static async Task<string> RunAsync(string program, params string[] arguments)
    {
        Subprocess run = await TryAsync(program, arguments);
        return run.Code == 0
            ? run.Output.Trim()
            : throw new InvalidOperationException($"{program} {string.Join(' ', arguments)}: {run.Errors}");
    }

    /// <exception cref="TimeoutException">The program has been killed, with its children.</exception>
    public static async Task<Subprocess> TryAsync(
        string program,
        string[] arguments,
        string? directory = null,
        IEnumerable<(string Name, string Value)>? variables = null,
        TimeSpan? timeout = null)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach ((string name, string value) in variables ?? [])
        {
            start.Environment[name] = value;
        }

        using Process process = Process.Start(start)!;
        try
        {
            return await ReadAsync().WaitAsync(timeout ?? Timeout.InfiniteTimeSpan);
        }
        catch (TimeoutException)
        {
            // Process.RunAndCaptureTextAsync would leave the children running.
            process.Kill(entireProcessTree: true);
            throw;
        }

        async Task<Subprocess> ReadAsync()
        {
            (string output, string errors) = await process.ReadAllTextAsync();
            await process.WaitForExitAsync();
            return new Subprocess(process.ExitCode, output, errors);
        }
    }
}
