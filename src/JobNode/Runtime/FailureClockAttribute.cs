namespace JobNode.Runtime;

/// <summary>
/// Injects the <see cref="TimeProvider"/> for failure detection: the timeouts that take a slow peer or disk for a failed one. In
/// production, it is the node's ordinary clock. Tests stop it, so that a busy machine causes no failures.
/// </summary>
[AttributeUsage(AttributeTargets.Parameter)]
internal sealed class FailureClockAttribute() : FromKeyedServicesAttribute(ServiceKey)
{
    public const string ServiceKey = "failure clock";
}
