namespace JobNode.Client.Protocol;

internal static class PullKeys
{
    /// <summary>Begins a pull's key whose first response is final, so that a delayed duplicate consumes nothing.</summary>
    public const string OncePrefix = "once:";
}
