namespace JobNode.Settings;

/// <summary>
/// The remedies that depend on the kind of cluster. A node from <c>jobnode init</c> or <c>jobnode join</c> has its credentials in
/// its data directory, and refuses the flags that name any. Any other node has only its flags, and cannot use an invitation.
/// </summary>
/// <param name="StartEmpty">A clause: how a stopped node with an emptied data directory returns to its cluster.</param>
/// <param name="StartAfresh">A clause: how a running node gives up its data, and joins the others.</param>
/// <param name="UseCertificates">What to do about a peer that differs from this node in having a certificate.</param>
/// <param name="ReplaceCertificate">What to do about a node whose certificate is rejected.</param>
/// <param name="UseSameCa">What to do about a peer with another CA.</param>
/// <param name="RenewCertificate">What to do about this node's certificate, which expires soon.</param>
/// <param name="ReplaceCa">What to do about a CA that expires soon.</param>
internal sealed record Remedies(
    string StartEmpty,
    string StartAfresh,
    string UseCertificates,
    string ReplaceCertificate,
    string UseSameCa,
    string RenewCertificate,
    string ReplaceCa)
{
    /// <summary>Follows any advice to set <c>--advertise</c>, which turns off the open ports of <c>--insecure</c>.</summary>
    public const string KeepPortsOpen =
        "With --insecure, --advertise also needs --listen 0.0.0.0:5000 and --cluster-listen 0.0.0.0:5001, or your own ports.";

    private const string CreateCertificate = "Create a new one with 'jobnode certs node NAME'.";
    private static string Deployments =>
        $"On EC2, run deploy/renew.sh. On Kubernetes, follow {Manual.Link("docs/kubernetes.md")}.";

    private const string JoinWith = "start it after 'jobnode join INVITATION' for that directory, with an invitation from";
    private const string Join = $"{JoinWith} 'jobnode invite node'";

    private const string JoinAfresh = $"stop it, move the contents of its data directory away, and {Join} (or compute-only)";

    public static Remedies ForFlags { get; } = new(
        StartEmpty: "start it with the other voters in --peers",
        StartAfresh: "stop it, move the contents of its data directory away, and start it with the same --peers",
        UseCertificates: "Start all nodes with --cluster-ca, --cluster-cert and --cluster-key. If you have no CA of your own, "
            + $"see {Manual.Link("docs/growing.md#tls-and-tokens")}.",
        ReplaceCertificate: CreateCertificate,
        UseSameCa: CreateCertificate,
        RenewCertificate: $"Renew it, for example with 'jobnode certs node NAME --replace'; no restart is needed. {Deployments}",
        ReplaceCa: "Replace it, and then the certificates of all nodes, as "
            + $"{Manual.Link("docs/security.md")} describes. {Deployments}");

    public static Remedies ForInit { get; } = new(
        StartEmpty: Join,
        StartAfresh: JoinAfresh,
        UseCertificates: $"If it runs on the wrong data directory, restart it on its own. Otherwise, {JoinAfresh}.",
        ReplaceCertificate: $"Check that node's clock. If that is right, {JoinAfresh}.",
        UseSameCa: $"Keep the node whose cluster you use, such as a restored one. As for the other, {JoinAfresh}.",
        RenewCertificate: "This node renews it by itself, and 'jobnode status' says why it cannot.",
        ReplaceCa: $"Replace it, as {Manual.Link("docs/security.md#replacing-the-ca")} describes.");

    /// <summary>An ordinary invitation would give such a node the CA's key.</summary>
    private static Remedies ForComputeOnly { get; } = ForInit with { StartEmpty = $"{JoinWith} 'jobnode invite compute-only'" };

    public static Remedies Of(NodeOptions options) => options switch
    {
        { IsEnrolled: false } => ForFlags,
        { ComputeOnly: true } => ForComputeOnly,
        _ => ForInit,
    };
}
