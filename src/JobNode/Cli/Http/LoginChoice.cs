using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using JobNode.Client.Http;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Cli.Http;

/// <summary>Decides whether a saved login is for the nodes that a command names.</summary>
internal static class LoginChoice
{
    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(2);

    /// <param name="logins">The candidates.</param>
    /// <param name="addresses">The value of <c>--node</c>, or null.</param>
    /// <param name="time">The clock.</param>
    public static async Task<SavedLogin?> ChooseAsync(RecordedLogins logins, string? addresses, TimeProvider time)
    {
        int? port = addresses is null ? null : NodeAddress.ParseList(addresses, "https")![0].Port;
        foreach (SavedLogin login in logins.Find(port))
        {
            if (addresses is null || login.Lists(addresses) || await HasNodeAtAsync(login, addresses, time))
            {
                return login;
            }
        }

        return null;
    }

    /// <summary>
    /// A user's login lists only voters, but a command may be for any node. One that presents a certificate of the saved CA
    /// belongs to the cluster. A node's own login is for that node alone, at any of its addresses. This only chooses: each later
    /// connection is verified by itself.
    /// </summary>
    private static async Task<bool> HasNodeAtAsync(SavedLogin login, string addresses, TimeProvider time)
    {
        Uri[] nodes = NodeAddress.ParseList(addresses, "https")!;
        if ((!login.IsOfUser && nodes.Length > 1) || Array.Exists(nodes, node => node.Scheme != Uri.UriSchemeHttps))
        {
            return false;
        }

        using var timeout = new CancellationTokenSource(HandshakeTimeout, time);
        return (await Task.WhenAll(nodes.Select(node => HasCertificateAsync(node, login, time, timeout.Token)))).Contains(true);
    }

    private static async Task<bool> HasCertificateAsync(Uri node, SavedLogin login, TimeProvider time, CancellationToken token)
    {
        var options = new SslClientAuthenticationOptions
        {
            TargetHost = node.IdnHost,
            CertificateChainPolicy = HttpTransport.TrustOnly(CertificateFile.Read(login.CaPath)),

            // A wrong name gets a better error from the request than a fall back to HTTP would give.
            RemoteCertificateValidationCallback = (_, _, _, errors) =>
                errors is SslPolicyErrors.None or SslPolicyErrors.RemoteCertificateNameMismatch,
        };
        try
        {
            await using var tls = new SslStream(await Dialer.ConnectAsync(new(node.IdnHost, node.Port), time, token));
            await tls.AuthenticateAsClientAsync(options, token);
            return login.IsOfUser || tls.RemoteCertificate!.Subject == NodeCredentials.OfLogin(login).ReadCertificate().Subject;
        }
        catch (Exception error) when (
            error is SocketException or IOException or AuthenticationException or OperationCanceledException)
        {
            return false;
        }
    }
}
