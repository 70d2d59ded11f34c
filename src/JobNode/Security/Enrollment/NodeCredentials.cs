using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using JobNode.Client.Http;
using JobNode.Client.Security;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Security.Enrollment;

/// <summary>
/// The folder that <c>jobnode init</c> or <c>jobnode join</c> creates in a data directory. It holds ordinary PEM files, which the
/// node reads as it does those that flags name. It is also a <see cref="SavedLogin"/> for the node itself.
/// </summary>
/// <param name="Root">The folder.</param>
internal sealed record NodeCredentials(string Root)
{
    /// <summary>A new leader and its first requests all read the founding file, and any of them may delete it.</summary>
    private static readonly Lock FoundingLock = new();

    /// <summary>The certificate and its key share a file, so that a renewal replaces both at once.</summary>
    public TlsFiles Tls => new(PathOf(SavedLogin.CaFile), PathOf(SavedLogin.CertificateFile), PathOf(SavedLogin.CertificateFile));

    /// <summary>The file that says how the node listens.</summary>
    public string ListeningFile => PathOf("listening");

    /// <summary>Only a node that may vote has it.</summary>
    public bool HasSigningKey => File.Exists(SigningKeyFile);

    /// <summary>Whether this node is to found its cluster, and has not yet.</summary>
    public bool IsFounding => File.Exists(FoundingFile);

    private string SigningKeyFile => PathOf("ca-key.pem");

    private string FoundingFile => PathOf("founding");

    /// <returns>Null unless the node is enrolled.</returns>
    public static NodeCredentials? Of(NodeOptions options) => options.IsEnrolled ? In(options.DataDirectory) : null;

    public static NodeCredentials? Find(string dataDirectory) => In(dataDirectory) is var found && Directory.Exists(found.Root)
        ? found
        : null;

    /// <summary>Creates or replaces the folder. After a crash, it is complete or absent.</summary>
    /// <param name="dataDirectory">The caller holds its lock.</param>
    /// <param name="caPem">The CA's certificate.</param>
    /// <param name="fill">Writes the other files.</param>
    public static void Create(string dataDirectory, string caPem, Action<NodeCredentials> fill) =>
        DurableFile.WriteDirectory(In(dataDirectory).Root, folder =>
        {
            var next = new NodeCredentials(folder);
            using (FileStream probe = DurableFile.Create(next.PathOf(SavedLogin.TokenFile)))
            {
                if (!FileSystem.Current.IsPrivate(probe))
                {
                    throw new IOException(
                        $"The file system of {dataDirectory} would let other users read this node's keys. Choose another "
                        + "--data-dir.");
                }
            }

            DurableFile.WriteText(next.PathOf(SavedLogin.TokenFile), $"{Secrets.Create()}\n");
            DurableFile.WriteText(next.Tls.Ca!, $"{caPem}\n");
            fill(next);
        });

    /// <summary>The SHA-256 hash of a CA's certificate, by which an invitation names its cluster.</summary>
    public static ByteString FingerprintOf(X509Certificate2 ca) => Secrets.Hash(ca.RawDataMemory.Span);

    public X509Certificate2 ReadCa() => CertificateFile.Read(Tls.Ca!)[0];

    public X509Certificate2 ReadCertificate() => CertificateFile.Read(Tls.Certificate)[0];

    public NodeIdentity ReadIdentity() => NodeIdentity.Of(ReadCertificate());

    public string ReadLocalToken() => new TokenFile(PathOf(SavedLogin.TokenFile), hasScopes: false).First;

    public string ReadSigningKey() => TextFile.Read(SigningKeyFile, FileLimit.Certificates);

    /// <summary>The invitations that <c>jobnode init</c> has printed; none once the cluster has them.</summary>
    public ClusterConfig ReadFounding()
    {
        using Lock.Scope scope = FoundingLock.EnterScope();
        return IsFounding ? ClusterConfig.Parser.ParseFrom(TextFile.ReadBytes(FoundingFile, FileLimit.Tokens)) : new();
    }

    /// <summary>Returns the CA with its signing key.</summary>
    /// <exception cref="IOException">The key is missing or unusable, or the CA is not valid now.</exception>
    public X509Certificate2 ReadSigner(DateTimeOffset now)
    {
        X509Certificate2 ca = CertificateFile.ReadPair(Tls.Ca!, SigningKeyFile).Leaf;
        if (CertificateDates.FindNotYetValid([ca], now) is { } early)
        {
            throw new IOException($"The cluster's CA {early}");
        }

        return new DateTimeOffset(ca.NotAfter) > now
            ? ca
            : throw new IOException(
                $"The cluster's CA expired on {ca.NotAfter:yyyy-MM-dd}: see {Manual.Link("docs/security.md#replacing-the-ca")}.");
    }

    /// <summary>Signs a certificate for this node or another one.</summary>
    /// <exception cref="IOException">See <see cref="ReadSigner"/>.</exception>
    public string Issue(NodeIdentity node, ECDsa key, IEnumerable<string> hosts, DateTimeOffset now)
    {
        using X509Certificate2 ca = ReadSigner(now);
        return node.Issue(ca, key, hosts, now);
    }

    /// <summary>Gives this node a new key, and signs its certificate. That needs the signing key, but no other node.</summary>
    public void Renew(NodeIdentity self, IEnumerable<string> hosts, DateTimeOffset now)
    {
        using ECDsa key = Authority.CreateKey();
        WriteCertificate(Issue(self, key, hosts, now), key);
    }

    public void WriteCertificate(string pem, ECDsa key) =>
        DurableFile.WriteText(Tls.Certificate, $"{pem}\n{key.ExportPkcs8PrivateKeyPem()}\n");

    public void WriteSigningKey(string pem) => DurableFile.WriteText(SigningKeyFile, $"{pem.TrimEnd()}\n");

    public void WriteFounding(ClusterConfig config) => DurableFile.Write(FoundingFile, file => file.Write(config.ToByteArray()));

    /// <summary>From now on, this node founds no cluster, even if it loses its log.</summary>
    public void EndFounding()
    {
        lock (FoundingLock)
        {
            File.Delete(FoundingFile);
        }

        DurableFile.SyncDirectory(Root);
    }

    /// <summary>Tells the commands on this machine where the node's API listens.</summary>
    public void WriteLocalAddress(HostPort listen)
    {
        HostPort local = listen.IsWildcard ? listen with { Host = "127.0.0.1" } : listen;
        DurableFile.WriteText(PathOf(SavedLogin.NodesFile), $"{local}\n");
    }

    private static NodeCredentials In(string dataDirectory) => new(Path.Combine(dataDirectory, SavedLogin.NodeFolder));

    private string PathOf(string name) => Path.Combine(Root, name);
}
