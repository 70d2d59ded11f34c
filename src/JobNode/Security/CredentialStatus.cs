using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Security;

/// <summary>What a node reports about its tokens and certificates. It describes those in use, not what the files hold.</summary>
internal sealed class CredentialStatus(ApiTokenFile apiTokens, JoinToken joinToken, Certificates certificates) : IFaultSource
{
    private const int FingerprintBytes = 8;

    /// <summary>A file may have thousands of tokens, so they are hashed once per reload.</summary>
    private volatile Description? _last;

    /// <summary>The files that cannot be reloaded and the certificates that expire soon, each with its remedy.</summary>
    public IEnumerable<string> Warnings =>
        new[] { apiTokens.Watched?.Warning, joinToken.Watched?.Warning }.OfType<string>().Concat(certificates.Warnings);

    /// <summary>Whom this node accepts, in a form that nodes can compare.</summary>
    public IReadOnlyList<SettingValue> Values
    {
        get
        {
            var inUse = new InUse(apiTokens.Watched?.Current, joinToken.Watched?.Current, certificates.RootThumbprints);
            if (_last is { } last && last.Of == inUse)
            {
                return last.Values;
            }

            SettingValue[] values =
            [
                Describe("api-token-file", "token", inUse.ApiTokens?.Entries.Select(DescribeGrant)),
                Describe("join-token-file", "token", inUse.JoinTokens?.All),
                Describe("cluster-ca", "CA", inUse.Roots),
            ];
            _last = new Description(inUse, values);
            return values;
        }
    }

    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarnings(WarningKind.Credentials, () => Warnings);

    private static string DescribeGrant(TokenFile.Token token) =>
        $"{token.Secret} {string.Join(',', token.Scopes.Distinct().Order(StringComparer.Ordinal))} {token.Label}";

    /// <summary>The fingerprint ignores the order of the entries. Nodes of different versions compare it, so it must never
    /// change.</summary>
    private static SettingValue Describe(string flag, string noun, IEnumerable<string>? entries)
    {
        string[] sorted = [.. (entries ?? []).Distinct().Order(StringComparer.Ordinal)];
        ByteString hash = Secrets.Hash(string.Join('\n', sorted.Prepend(flag)));
        return new SettingValue
        {
            Flag = flag,
            Text = entries is null ? "no file" : HumanFormat.Count(sorted.Length, noun),
            Fingerprint = ByteString.CopyFrom(hash.Span[..FingerprintBytes]),
            Credentials = (uint)sorted.Length,
        };
    }

    private readonly record struct InUse(TokenFile? ApiTokens, TokenFile? JoinTokens, IReadOnlyList<string>? Roots);

    private sealed record Description(InUse Of, SettingValue[] Values);
}
