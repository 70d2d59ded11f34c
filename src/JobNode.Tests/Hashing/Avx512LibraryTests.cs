using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed class Avx512LibraryTests
{
    private const string Disabled = "hash kernel avx512 is disabled: its library could not be loaded (";

    [Theory]
    [InlineData(typeof(ArgumentOutOfRangeException))] // EFBIG
    [InlineData(typeof(UnauthorizedAccessException))] // EACCES and EPERM
    [InlineData(typeof(IOException))] // ENOSPC and ENOMEM
    [InlineData(typeof(EntryPointNotFoundException))]
    [InlineData(typeof(InvalidDataException))]
    [InlineData(typeof(BadImageFormatException))]
    [InlineData(typeof(OutOfMemoryException))]
    public void Any_failure_to_load_is_only_a_warning(Type error) =>
        Assert.StartsWith(Disabled, WarningOf(() => throw (Exception)Activator.CreateInstance(error)!));

    [Fact]
    public void A_library_over_the_file_size_limit_is_not_written() => Assert.Equal(
        $"{Disabled}its 2000 bytes exceed the file size limit: see 'ulimit -f')",
        WarningOf(() => NativeCode.LoadLibrary("a", new byte[2000], maxFileBytes: 1024)));

    [Fact]
    public void A_library_that_the_dynamic_linker_refuses_is_only_a_warning()
    {
        Needs.Linux();
        Assert.Contains("/proc/self/fd/", WarningOf(() => NativeCode.LoadLibrary("a", new byte[2000], long.MaxValue)));
    }

    [Fact]
    public void A_missing_export_is_only_a_warning()
    {
        Needs.Linux();
        Assert.Contains("advance8", WarningOf(() => NativeLibrary.Load("libm.so.6")));
    }

    /// <summary>Looks for a path once per function, as a node does.</summary>
    private static string WarningOf(Func<nint?> load)
    {
        var library = new Avx512Library(load);
        List<string> warnings = [];
        Assert.All(HashFunction.All, function => Assert.Null(library.FindPath(
            export => new("avx512", new LaneKernel(function, 8, 8, export("advance8"))), warnings)));
        return Assert.Single(warnings);
    }
}
