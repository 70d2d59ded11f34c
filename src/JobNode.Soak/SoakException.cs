namespace JobNode.Soak;

/// <summary>A finding of the soak test.</summary>
internal sealed class SoakException(string finding) : Exception(finding)
{
    public static void ThrowIf(bool isFound, string finding)
    {
        if (isFound)
        {
            throw new SoakException(finding);
        }
    }
}
