namespace JobNode.Runtime;

/// <summary>A service that detects faults of this node. Registering it as a singleton is enough for them to be reported.
/// </summary>
internal interface IFaultSource
{
    /// <summary>Declares its conditions and warnings. It is called once, before any service starts.</summary>
    void DeclareFaults(NodeConditions conditions);
}
