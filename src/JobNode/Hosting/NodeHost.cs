using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>Prepares the process and checks the machine, once, and then runs the node's <see cref="RestartLoop"/>.</summary>
internal static partial class NodeHost
{
    /// <summary>
    /// <c>make chaos</c> sets this. The log is then compacted so often that a voter needs a snapshot after seconds of downtime.
    /// </summary>
    private const string SmallLogVariable = "JOBNODE_TEST_SMALL_LOG";

    public static async Task<int> RunAsync(NodeOptions options, CancellationToken stop)
    {
        ProcessEnvironment.RestrictUmask();
        using var signals = new ShutdownSignals(stop);
        ResourceLimits.RequireEnough();
        using var directory = new DataDirectory(options.DataDirectory);
        RequireCluster(options);
        if (!await PortBinding.WaitForAddressesAsync(
            options, directory, Console.Error.WriteLine, TimeProvider.System, signals.Stop))
        {
            return 0;
        }

        PortBinding.RequireUsable(options);
        options = FitLog(options) with
        {
            GpuFault = KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.GpuVariable), KernelFault.GpuVariable),
        };
        KernelCatalog kernel = KernelCatalog.Create(
            options.Isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));
        var loop = new RestartLoop(() => NodeApp.Create(options, directory, kernel, TimeProvider.System), OnStarted);
        await loop.RunAsync(() => signals.Reason, signals.Stop);
        return 0;

        void OnStarted(IServiceProvider node)
        {
            Banner.Write(node, kernel);
            WarnOfDisabledKernels(kernel, node.GetRequiredService<ILogger<KernelCatalog>>());
        }
    }

    internal static void WarnOfDisabledKernels(KernelCatalog kernel, ILogger logger)
    {
        foreach (string warning in kernel.Warnings)
        {
            LogKernelDisabled(logger, warning, kernel.Baseline.Name);
        }
    }

    /// <summary>An enrolled node that has lost all but its credentials would otherwise found a second cluster with
    /// them.</summary>
    private static void RequireCluster(NodeOptions options)
    {
        if (NodeCredentials.Of(options) is { IsFounding: false } && options.Peers.Count == 0
            && !DataDirectory.KnowsCluster(options.DataDirectory))
        {
            var commands = new NodeCommands(options.StateFolders, options.DataDirectory);
            throw new IOException(
                $"{options.DataDirectory} has a node's credentials, but has lost its data. Run "
                + $"{commands.Quote("join INVITATION")} with a new invitation. If the whole cluster is gone, run "
                + $"{commands.Quote("restore BACKUP")}.");
        }
    }

    private static NodeOptions FitLog(NodeOptions options)
    {
        if (Environment.GetEnvironmentVariable(SmallLogVariable) == "1")
        {
            options = options with { EntriesPerSnapshot = 200, JournalSegmentBytes = 16 << 10 };
        }

        // Leave headroom: the last block of a segment may overshoot the segment size by a lot.
        long maxSegmentBytes = ResourceLimits.FileBytes / 4;
        return options with { JournalSegmentBytes = Math.Min(options.JournalSegmentBytes, maxSegmentBytes) };
    }

    [LoggerMessage(1, LogLevel.Warning, "The {Problem}. This node uses {Kernel} instead. 'jobnode burnin' tests its CPU.",
        EventName = "LogKernelDisabled")]
    private static partial void LogKernelDisabled(ILogger logger, string problem, string kernel);
}
