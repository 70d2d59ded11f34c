namespace JobNode.Tests.Support;

/// <summary>A test of the native binary; skipped if it has not been published.</summary>
public sealed class BinaryFactAttribute : FactAttribute
{
    public BinaryFactAttribute() => Skip = SkipReason;

    /// <summary>Why such tests are skipped, or null if they can run.</summary>
    internal static string? SkipReason =>
        File.Exists(Repository.PathOf("artifacts/jobnode")) ? null : "This needs the native binary: 'make publish' builds it.";
}

/// <summary>The theory counterpart of <see cref="BinaryFactAttribute"/>.</summary>
public sealed class BinaryTheoryAttribute : TheoryAttribute
{
    public BinaryTheoryAttribute() => Skip = BinaryFactAttribute.SkipReason;
}
