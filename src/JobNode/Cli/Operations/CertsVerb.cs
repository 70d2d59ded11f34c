using System.CommandLine;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Client.Platform;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode certs</c>: creates a cluster CA and node certificates, as files to copy.</summary>
internal static class CertsVerb
{
    /// <summary>This is also the most that Apple's systems accept for a server certificate.</summary>
    private const int DefaultNodeDays = 825;

    private const int MaxNameLength = 63;
    private const string DefaultDirectory = "jobnode-certs";
    private const string JsonDescription = "Print a line of JSON: {\"certificate\", \"key\"}.";

    public static Verb Create() => new(
        "certs",
        "Create certificates for a cluster.",
        "jobnode certs init",
        "jobnode certs node a --address 10.0.0.1")
    {
        CreateInit(),
        CreateNode(),
    };

    private static Verb CreateInit()
    {
        var verb = new Verb(
            "init",
            "Create the cluster's CA: ca.pem and ca-key.pem.",
            "jobnode certs init",
            "jobnode certs init --dir /etc/jobnode --days 365");
        Option<string?> dir = verb.Define(DirFlag());
        Option<int?> days = verb.Define(DaysFlag(Authority.DefaultDays));
        verb.DefineJson(JsonDescription);
        return verb.WithAction((parsed, _) =>
            InitAsync(parsed, parsed.GetValue(dir) ?? DefaultDirectory, parsed.GetValue(days) ?? Authority.DefaultDays));
    }

    private static Verb CreateNode()
    {
        var verb = new Verb(
            "node",
            "Create a node's certificate: NAME.pem, NAME-key.pem.",
            "jobnode certs node a --address 10.0.0.1 --address a.example.org");
        Argument<string> name = verb.Define(
            new Argument<string>("NAME") { Description = "The node's host name, also used to name the files." });
        Option<string?> dir = verb.Define(DirFlag());
        Option<HostPort[]> addresses = verb.Define(Flags.Addresses(
            "--address", "HOST", HostPort.DefaultApiPort, "Another host name or IP address of the node; may be repeated."));
        Option<int?> days = verb.Define(DaysFlag(DefaultNodeDays));
        Option<bool> replace = verb.Define(
            Flags.Switch("--replace", "Replace existing files. A running node picks up the new ones."));
        verb.DefineJson(JsonDescription);
        return verb.WithAction((parsed, _) => IssueNodeAsync(
            parsed,
            parsed.GetValue(dir) ?? DefaultDirectory,
            parsed.GetRequiredValue(name),
            parsed.GetValue(addresses) ?? [],
            parsed.GetValue(days) ?? DefaultNodeDays,
            parsed.GetValue(replace)));
    }

    private static Option<string?> DirFlag() =>
        Flags.Path("--dir", "DIR", $"Directory for the files (default ./{DefaultDirectory}).");

    private static Option<int?> DaysFlag(int defaultDays) =>
        Flags.Number("--days", $"Days until the certificate expires (default {defaultDays}).", 1, 36_500);

    private static async Task InitAsync(ParseResult parsed, string dir, int days)
    {
        OpenSsl.Require();
        AllowDropBox(() => DurableFile.CreateDirectory(dir, isShared: true));
        using ECDsa key = Authority.CreateKey();
        using X509Certificate2 ca = Authority.Create(key, DateTimeOffset.UtcNow, days);
        Write(dir, "ca", ca, key, overwrite: false);
        await parsed.WriteAsync(
            $"""
            Created {dir}/ca.pem and {dir}/ca-key.pem.
            Copy ca.pem to every node. Keep ca-key.pem secret: anyone who has it can add nodes to this cluster.
            Next, for each node: jobnode certs node NAME --dir {Shell.Quote(dir)} --address HOST-OR-IP
            """,
            new CreatedCertificate($"{dir}/ca.pem", $"{dir}/ca-key.pem"),
            CliJson.Default.CreatedCertificate);
    }

    private static async Task IssueNodeAsync(
        ParseResult parsed, string dir, string name, HostPort[] addresses, int days, bool replaces)
    {
        string[] names = [name, .. addresses.Select(endpoint => endpoint.Host)];
        ValidateNames(names);
        using X509Certificate2 ca = LoadCa(dir);
        using ECDsa key = Authority.CreateKey();

        // The validity period includes the backdating, and its last second (RFC 5280, 4.1.2.5).
        DateTimeOffset start = DateTimeOffset.UtcNow - Authority.ClockSkew;
        using X509Certificate2 certificate =
            Authority.Issue(ca, $"CN={name}", key, names, start, end: start.AddDays(days).AddSeconds(-1));
        Write(dir, name, certificate, key, replaces);
        if (certificate.NotAfter.ToUniversalTime() >= certificate.NotBefore.ToUniversalTime().AddDays(DefaultNodeDays))
        {
            parsed.WriteNotice($"Apple's systems reject this certificate for HTTPS: it lasts over {DefaultNodeDays} days.");
        }

        await parsed.WriteAsync(
            $"""
            Created {dir}/{name}.pem and {dir}/{name}-key.pem for {string.Join(", ", names)}.
            Copy both and ca.pem, but not ca-key.pem, to that machine, and start the node with
              jobnode serve --cluster-ca ca.pem --cluster-cert {name}.pem --cluster-key {name}-key.pem
            For HTTPS, add --api-cert {name}.pem --api-key {name}-key.pem; clients then need --ca ca.pem.
            """,
            new CreatedCertificate($"{dir}/{name}.pem", $"{dir}/{name}-key.pem"),
            CliJson.Default.CreatedCertificate);
    }

    private static void ValidateNames(string[] names)
    {
        if (names[0] == "ca" || names[0].Length > MaxNameLength || names[0].StartsWith('-'))
        {
            throw new CliException(
                ExitCode.Usage, $"'{names[0]}' cannot be a node's name: use up to {MaxNameLength} characters, and not 'ca'.");
        }

        if (names.FirstOrDefault(name => !Authority.IsHost(name)) is { } invalid)
        {
            throw new CliException(ExitCode.Usage, $"'{invalid}' is not a host name or IP address. Omit the port.");
        }
    }

    private static X509Certificate2 LoadCa(string dir)
    {
        string certificate = Path.Combine(dir, "ca.pem");
        if (!File.Exists(certificate))
        {
            throw new CliException(
                $"there is no CA in {dir}: create one with: jobnode certs init --dir {Shell.Quote(dir)}");
        }

        X509Certificate2 ca = CertificateFile.ReadPair(certificate, Path.Combine(dir, "ca-key.pem")).Leaf;
        if (new DateTimeOffset(ca.NotAfter) <= DateTimeOffset.UtcNow)
        {
            throw new CliException(
                $"the CA in {dir} expired on {ca.NotAfter:yyyy-MM-dd}. Create another one in a new directory, and give all "
                + "nodes certificates from it.");
        }

        return ca;
    }

    /// <summary>
    /// Writes the certificate and its key, the latter readable only by its owner. Each file is replaced atomically because a
    /// running node may reload it at any time.
    /// </summary>
    private static void Write(string dir, string name, X509Certificate2 certificate, ECDsa key, bool overwrite)
    {
        string path = Path.Combine(dir, name);
        if (!overwrite && (File.Exists($"{path}.pem") || File.Exists($"{path}-key.pem")))
        {
            string problem = name == "ca"
                ? $"{dir} already has a CA. A new one would lock out every node with a certificate from it."
                : $"{path}.pem already exists: add --replace to replace it.";
            throw new CliException(ExitCode.Failed, problem);
        }

        Write($"{path}-key.pem", key.ExportPkcs8PrivateKeyPem(), FileVisibility.Private);
        Write($"{path}.pem", certificate.ExportCertificatePem(), FileVisibility.Public);
    }

    private static void Write(string path, string pem, FileVisibility visibility)
    {
        using var file = new PendingFile(path, path + DurableFile.TempSuffix, visibility);
        if (visibility == FileVisibility.Private && !FileSystem.Current.IsPrivate(file.Stream))
        {
            throw new CliException(
                $"{path} was not written: its file system would let other users read the key. Choose another --dir.");
        }

        file.Stream.Write(Encoding.ASCII.GetBytes($"{pem}\n"));
        AllowDropBox(() => file.Commit());
    }

    /// <summary>Runs a write that ends with the sync of a directory. That needs permission to read it.</summary>
    private static void AllowDropBox(Action write)
    {
        try
        {
            write();
        }
        catch (SyncFailedException error) when (Directory.Exists(error.Path) && !UserFiles.MayRead(error.Path))
        {
            // The user may only add files to this directory. The write is complete, and the kernel will sync it later.
        }
    }
}
