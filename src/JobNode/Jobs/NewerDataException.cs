namespace JobNode.Jobs;

/// <summary>Data was written for a newer version. It is not corrupt, so it must be neither repaired nor replaced.</summary>
/// <param name="version">The oldest version that can read it; null if the data does not say.</param>
internal sealed class NewerDataException(Version? version = null)
    : Exception(version is null ? "it needs a newer jobnode" : $"it needs jobnode {version} or newer")
{
    /// <param name="needed">The version that some data names; null if it names none.</param>
    public static void ThrowIfNewer(Version? needed)
    {
        if (needed > JobStateMachine.ProtocolVersion)
        {
            throw new NewerDataException(needed);
        }
    }
}
