using System.Runtime.InteropServices;

namespace JobNode.Platform;

/// <summary>The system's library that finds OpenCL drivers. Loading it loads no driver yet; its first call does.</summary>
internal static class OpenClLoader
{
    /// <summary>What to install for OpenCL, as a sentence.</summary>
    public static string Advice => OperatingSystem.IsLinux()
        ? "Install the GPU's OpenCL driver, and the loader libOpenCL.so.1 (Debian and Ubuntu: ocl-icd-libopencl1)."
        : "Install the GPU's driver, which includes OpenCL.";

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
}
