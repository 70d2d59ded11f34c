using JobNode.Harness;

namespace JobNode.Tests.Support;

/// <summary>Runs bash scripts from the repository root. They may use the GNU tools, so they need Linux.</summary>
internal sealed record Shell(int Code, string Output)
{
    /// <summary>Runs a script that must succeed.</summary>
    /// <returns>Its stdout and stderr, interleaved.</returns>
    public static async Task<string> RunAsync(string script)
    {
        Shell run = await TryAsync(script);
        Assert.True(run.Code == 0, $"{script}\nended with {run.Code}:\n{run.Output}");
        return run.Output;
    }

    public static async Task<Shell> TryAsync(string script, params (string Name, string Value)[] variables)
    {
        Needs.Linux();
        string[] arguments = ["-s", "KILL", "300", "bash", "-euc", $"exec 2>&1 </dev/null\n{script}"];
        Subprocess run = await Subprocess.TryAsync("timeout", arguments, Repository.PathOf("."), variables);
        return new Shell(run.Code, run.Output);
    }
}
