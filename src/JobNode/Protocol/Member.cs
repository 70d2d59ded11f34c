using JobNode.Client.Settings;

namespace JobNode.Protocol;

internal sealed partial class Member
{
    /// <summary>What messages call this node (<see cref="NodeName"/>).</summary>
    public string Name => NodeName.Of(ApiAddress, Address);
}
