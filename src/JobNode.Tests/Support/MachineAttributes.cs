using System.Runtime.Intrinsics.X86;

namespace JobNode.Tests.Support;

// A test that cannot run on this machine is skipped with a reason. It must not return early, which would count as a pass.

/// <summary>A test that runs AVX2 instructions.</summary>
public sealed class Avx2FactAttribute : FactAttribute
{
    public Avx2FactAttribute() => Skip = Avx2.IsSupported ? null : "This needs a CPU with AVX2.";
}

/// <inheritdoc cref="Avx2FactAttribute"/>
public sealed class Avx2TheoryAttribute : TheoryAttribute
{
    public Avx2TheoryAttribute() => Skip = new Avx2FactAttribute().Skip;
}

/// <summary>A test that runs AVX-512 instructions.</summary>
public sealed class Avx512FactAttribute : FactAttribute
{
    public Avx512FactAttribute() => Skip = Avx512F.VL.IsSupported ? null : "This needs a CPU with AVX-512.";
}

/// <summary>A test that runs the native binary as another user.</summary>
public sealed class RootBinaryFactAttribute : FactAttribute
{
    public RootBinaryFactAttribute() =>
        Skip = BinaryFactAttribute.SkipReason ?? (Environment.IsPrivilegedProcess ? null : "This needs root.");
}

/// <summary>A test that needs these programs on the PATH.</summary>
public sealed class ProgramFactAttribute : FactAttribute
{
    public ProgramFactAttribute(params string[] programs)
    {
        Programs = programs;
        string[] directories = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator);
        string[] missing = [.. programs.Where(program => !directories.Any(dir => File.Exists(Path.Combine(dir, program))))];
        Skip = missing.Length == 0 ? null : $"This needs {string.Join(" and ", missing)}.";
    }

    public string[] Programs { get; }
}
