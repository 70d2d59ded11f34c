using System.Collections.Frozen;
using System.IO.Hashing;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Security;

/// <summary>
/// The cluster's rules as this node last had them from a leader. Workers have no log, and every node must authenticate before it
/// has a leader, so each keeps a copy in its data directory.
/// </summary>
internal sealed class KnownRules
{
    private readonly DataDirectory _directory;
    private readonly EffectiveSettings _settings;
    private readonly BackgroundWriter _writer;

    /// <summary>Serializes <see cref="Adopt"/>.</summary>
    private readonly Lock _lock = new();
    private volatile RulesView _current;
    private volatile string? _saveFailure;

    public KnownRules(DataDirectory directory, EffectiveSettings settings, BackgroundWriter writer)
    {
        _directory = directory;
        _settings = settings;
        _writer = writer;
        _current = new RulesView(Load(directory));
        settings.Store(_current.Rules.Settings);
    }

    /// <summary>Each change yields a new instance.</summary>
    public RulesView Current => _current;

    /// <summary>Says that the copy on disk is outdated, with the remedy; null if it is not.</summary>
    public string? Warning => _saveFailure is { } reason
        ? $"Cannot save the cluster's rules, so after a restart this node would use older tokens until it has a leader: {reason}"
        : null;

    /// <summary>Leaves out what only the leader needs. That changes far more often, as nodes renew their certificates.</summary>
    public static ClusterRules ForNodes(ClusterRules rules) => new()
    {
        Tokens = { rules.Tokens },
        Settings = { rules.Settings },
        Nodes = { rules.Nodes.Where(node => node.IsRevoked) },
        Authority = rules.Authority,
        RequiresTokens = rules.RequiresTokens,
    };

    /// <summary>Writes the copy, followed by its checksum.</summary>
    public static void Save(DataDirectory directory, ClusterRules rules)
    {
        byte[] bytes = rules.ToByteArray();
        DurableFile.Write(directory.Rules, file => file.Write([.. bytes, .. XxHash3.Hash(bytes)]));
    }

    /// <param name="rules">The result of <see cref="ForNodes"/>.</param>
    public void Adopt(ClusterRules rules)
    {
        var view = new RulesView(rules);
        using Lock.Scope scope = _lock.EnterScope();
        if (view.Digest != _current.Digest)
        {
            _settings.Store(rules.Settings);
            _current = view;
            _writer.Post(this, SaveCurrent);
        }
    }

    public void RetrySave()
    {
        if (_saveFailure is not null)
        {
            _writer.Post(this, SaveCurrent);
        }
    }

    /// <summary>A corrupt copy admits no stored token, and no caller without one, until a leader replaces it.</summary>
    public static ClusterRules Load(DataDirectory directory)
    {
        if (!File.Exists(directory.Rules))
        {
            return new ClusterRules();
        }

        byte[] bytes = directory.ReadRules();
        int length = bytes.Length - sizeof(ulong);
        bool isIntact = length >= 0 && bytes.AsSpan(length).SequenceEqual(XxHash3.Hash(bytes.AsSpan(0, length)));
        return isIntact ? ClusterRules.Parser.ParseFrom(bytes, 0, length) : new ClusterRules { RequiresTokens = true };
    }

    private void SaveCurrent()
    {
        try
        {
            Save(_directory, _current.Rules);
            _saveFailure = null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            _saveFailure = error.Message;
        }
    }
}

/// <summary>One version of the rules, indexed for the checks of every request.</summary>
internal sealed class RulesView(ClusterRules rules)
{
    private readonly FrozenDictionary<ByteString, Grant> _tokens = rules.Tokens.ToFrozenDictionary(token => token.Hash);
    private readonly FrozenSet<string> _revoked = [.. rules.Nodes.Select(node => node.Identity)];

    public ClusterRules Rules => rules;

    /// <summary>See <see cref="Report.RulesDigest"/>.</summary>
    public ulong Digest { get; } = (ulong)RuleStore.ChecksumOf(rules);

    public Grant? FindToken(string presented) => _tokens.Count > 0 ? _tokens.GetValueOrDefault(Secrets.Hash(presented)) : null;

    public bool IsRevoked(string identity) => _revoked.Contains(identity);
}
