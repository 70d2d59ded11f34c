using System.Runtime.InteropServices;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>The system's library that finds OpenCL drivers. Loading it loads no driver yet; its first call does.</summary>
internal static class OpenClLoader
{
    private const string Vendors = "/etc/OpenCL/vendors";
    private const string RenderNodes = "/dev/dri";

    private static string Name
    {
        get
        {
            if (OperatingSystem.IsWindows())
            {
                return Path.Join(Environment.SystemDirectory, "OpenCL.dll");
            }

            return OperatingSystem.IsMacOS() ? "/System/Library/Frameworks/OpenCL.framework/OpenCL" : "libOpenCL.so.1";
        }
    }

    public static bool IsInstalled => NativeLibrary.TryLoad(Name, out _);

    public static nint Load() => NativeLibrary.Load(Name);

    /// <summary>Says what to do next if a GPU is not among the OpenCL devices, in sentences.</summary>
    public static string FindMissingStep()
    {
        if (!OperatingSystem.IsLinux())
        {
            return "Install the GPU's driver, which includes OpenCL.";
        }

        if (!IsInstalled)
        {
            return "Install the GPU's OpenCL driver, and the loader libOpenCL.so.1 (Debian and Ubuntu: ocl-icd-libopencl1).";
        }

        if (List(Environment.GetEnvironmentVariable("OCL_ICD_VENDORS") ?? Vendors, "*.icd") is [])
        {
            return $"Install the GPU's OpenCL driver: {Vendors} names none.";
        }

        string[] files = [.. List("/dev", "nvidiactl"), .. List(RenderNodes, "renderD*")];
        if (files is [])
        {
            return Environment.GetEnvironmentVariable("INVOCATION_ID") is null
                ? "No GPU is visible in /dev: load its kernel driver, and pass it to a container."
                : "No GPU is visible in /dev. The service needs the drop-in /usr/lib/jobnode/gpu.conf, and a kernel driver.";
        }

        const int ReadAndWrite = 6;
        return Array.Find(files, file => Libc.Access(file, ReadAndWrite) != 0) is { } denied
            ? $"This user may not open {denied}: add it to that file's group."
            : "Install the OpenCL driver of this GPU's vendor, and check its number with 'jobnode bench hash'.";
    }

    private static string[] List(string directory, string pattern) =>
        Directory.Exists(directory) ? Directory.GetFiles(directory, pattern, new EnumerationOptions()) : [];
}
