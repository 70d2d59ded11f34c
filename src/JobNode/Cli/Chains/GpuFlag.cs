using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary>The flag <c>--gpu</c>, and the devices that it gives a command.</summary>
internal sealed class GpuFlag
{
    private readonly Option<GpuChoice?> _flag;
    private readonly string _consequence;

    private GpuFlag(Verb verb, string description, string consequence)
    {
        _consequence = consequence;
        _flag = verb.Define(Flags.Gpus(description));
    }

    public static GpuFlag DefineForWork(Verb verb) => new(
        verb,
        "Use the GPUs that shorten work of over a minute (auto, the default), none, or only the OpenCL devices that "
        + "'jobnode bench hash' lists with these numbers.",
        " The work continues on the CPU and on any other GPU, which may take far longer. If this command saves its progress, "
        + "you can interrupt it, test the GPU with 'jobnode burnin', and repeat it.");

    public static GpuFlag DefineForTest(Verb verb) =>
        new(verb, "Include all GPUs (auto, the default), none, or the OpenCL devices with these numbers.", "");

    /// <param name="parsed">The command.</param>
    /// <param name="usesCluster">Whether a cluster does the work, so that the command has none for a GPU.</param>
    /// <param name="cancellation">Ends any wait for a driver.</param>
    /// <exception cref="CliException">A device that was named does not exist.</exception>
    public GpuPool Open(ParseResult parsed, bool usesCluster, CancellationToken cancellation)
    {
        GpuChoice choice = parsed.GetValue(_flag) ?? GpuChoice.Auto;
        if (usesCluster && choice.IsForced)
        {
            UsageErrors.RejectFlags(parsed, [_flag], "names devices of this machine, and cannot be used with --cluster");
        }

        var pool = new GpuPool(
            usesCluster ? GpuChoice.Off : choice,
            () => parsed.StartGpuDriver(cancellation),
            KernelFault.Parse(parsed.Variables.Find(KernelFault.GpuVariable), KernelFault.GpuVariable),
            (device, failure) => parsed.WriteNotice(device is null
                ? $"the GPUs cannot be listed: {failure.Reason}.{_consequence}"
                : $"{device} has failed: {failure.Reason}.{_consequence}"));
        int[] missing = [.. pool.Choice.Numbers.Where(number => number >= pool.Devices.Count)];
        if (missing.Length == 0 || pool.ListingFailure is not null)
        {
            return pool;
        }

        pool.Dispose();
        string source = parsed.IsFromVariable(_flag) ? Variables.NameOf(_flag) : _flag.Name;
        string remedy = pool.Devices.Count == 0
            ? $"This machine has none. {OpenClLoader.FindMissingStep()}"
            : $"This machine has {HumanFormat.List([.. pool.Devices.Select(device => $"{device}")])}.";
        throw new CliException(ExitCode.Usage, $"{source} names OpenCL device {missing[0]}, which does not exist. {remedy}");
    }
}
