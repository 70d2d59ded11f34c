using System.Diagnostics;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Runs bash scripts from the repository root.</summary>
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
        var start = new ProcessStartInfo("timeout", ["-s", "KILL", "300", "bash", "-euc", $"exec 2>&1 </dev/null\n{script}"])
        {
            RedirectStandardOutput = true,
            WorkingDirectory = Repository.PathOf("."),
        };
        foreach ((string name, string value) in variables)
        {
            start.Environment[name] = value;
        }

        using Process process = Process.Start(start)!;
        string output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return new Shell(process.ExitCode, output);
    }
}

/// <summary>A test of scripts that call AWS. Skipped unless it can run in an empty network namespace.</summary>
public sealed class IsolatedFactAttribute : FactAttribute
{
    internal static readonly string? SkipReason =
        Shell.TryAsync("unshare --net true").Result.Code == 0 ? null : "This needs root and Linux namespaces.";

    public IsolatedFactAttribute() => Skip = SkipReason;
}

/// <inheritdoc cref="IsolatedFactAttribute"/>
public sealed class IsolatedTheoryAttribute : TheoryAttribute
{
    public IsolatedTheoryAttribute() => Skip = IsolatedFactAttribute.SkipReason;
}

/// <summary>A test that modifies system files, in a throwaway overlay of the root file system.</summary>
public sealed class MachineFactAttribute : FactAttribute
{
    public MachineFactAttribute()
    {
        Skip = BinaryFactAttribute.SkipReason;
        if (Skip is null && Shell.TryAsync("unshare --mount --net --pid --fork true && command -v systemctl").Result.Code != 0)
        {
            Skip = "This needs root, Linux namespaces and systemd.";
        }
    }
}
