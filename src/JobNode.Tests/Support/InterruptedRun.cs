using JobNode.Cli;
using JobNode.Client.Platform;

namespace JobNode.Tests.Support;

/// <summary>Runs a command with a token in place of Ctrl-C, since a signal would reach every test in this process.</summary>
internal static class InterruptedRun
{
    /// <returns>What the command has written to standard error.</returns>
    public static async Task<string> OfAsync(string line, CancellationToken interrupt)
    {
        using var errors = new StringWriter();
        using var userData = TempPath.CreateDirectory();
        var invocation = new VerbInvocation(new LenientClock(), new Variables([]))
        {
            Output = TextWriter.Null,
            Error = TextWriter.Synchronized(errors),
            StateFolders = StateFolders.None,
            UserData = userData,
            EnableDefaultExceptionHandler = false,
            ProcessTerminationTimeout = null,
        };
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => CommandTree.Build((_, _) => Task.FromResult(0)).Parse(line.Split(' ')).InvokeAsync(invocation, interrupt)
                .WaitAsync(CliRun.Deadline, CancellationToken.None));
        return $"{errors}";
    }
}
