using System.Text;
using JobNode.Client.Api;
using JobNode.Client.Platform;

namespace JobNode.Client.Http;

/// <summary>The addresses of a user's login, which follow the voters as machines move or are replaced.</summary>
internal sealed class SavedNodes(SavedLogin login)
{
    /// <summary>Each is tried in turn when a request fails, so the list stays short.</summary>
    private const int MaxNodes = 8;

    private readonly string _ca = File.ReadAllText(login.CaPath);
    private volatile string[] _nodes = login.ReadNodes();

    /// <summary>Null for a login from before 0.28, which has only saved the address that it has used, as the first.</summary>
    private volatile string[]? _via = ReadVia(login);

    public Uri[] Current => NodeAddress.OverHttps(_nodes);

    public static string Format(IEnumerable<string> nodes) =>
        string.Concat(nodes.Distinct().Take(MaxNodes).Select(node => $"{node}\n"));

    /// <summary>An address is null if the leader does not know it yet.</summary>
    public static string?[] VotersOf(IEnumerable<MemberStatus> nodes) =>
        [.. nodes.Where(node => node.IsVoter).Select(node => node.ApiAddress)];

    /// <summary>Saves the current voters in place of the earlier ones. The address that has just answered comes first.</summary>
    public void Follow(Uri reporter, StatusResponse status)
    {
        string?[] voters = VotersOf(status.Nodes);
        if (status.Leader is null || voters.Length == 0)
        {
            return;
        }

        string[] saved = _nodes;
        string[] known = [.. voters.OfType<string>()];
        string[] reached = [.. saved.Concat(known).Where(node => NodeAddress.Parse(node, "https") == reporter)];

        // A new leader may not know every address yet, and those that it knows may be out of reach.
        string[] kept = reached.Length > 0 && known.Length == voters.Length ? [] : saved;
        if (_via is null)
        {
            _via = [.. saved.Take(1).Except(known)];
            Save(SavedLogin.ViaFile, Format(_via));
        }

        string text = Format([.. reached, .. _via, .. known, .. kept]);
        string[] nodes = NodeAddress.Split(text);
        if (nodes[0] != saved[0] || !nodes.ToHashSet().SetEquals(saved))
        {
            _nodes = nodes;
            Save(SavedLogin.NodesFile, text);
        }
    }

    /// <summary>Drops the addresses of a removed node. A login keeps at least one address.</summary>
    /// <exception cref="IOException">The login cannot be changed.</exception>
    public static void Forget(SavedLogin login, IEnumerable<string> addresses)
    {
        // The files decide, since another instance may have failed to save what it has learned.
        var saved = new SavedNodes(login);
        Uri[] removed = NodeAddress.OverHttps(addresses);
        if (saved._via is { } via && !Array.TrueForAll(via, IsKept))
        {
            saved.Replace(Path.Combine(login.Root, SavedLogin.ViaFile), Format(via.Where(IsKept)));
        }

        string[] kept = Array.FindAll(saved._nodes, IsKept);
        if (kept.Length == 0)
        {
            throw new IOException("it has no other address.");
        }

        if (kept.Length < saved._nodes.Length)
        {
            saved.Replace(Path.Combine(login.Root, SavedLogin.NodesFile), Format(kept));
        }

        bool IsKept(string node) => !Array.Exists(removed, address => address == NodeAddress.Parse(node, "https"));
    }

    private static string[]? ReadVia(SavedLogin login)
    {
        string path = Path.Combine(login.Root, SavedLogin.ViaFile);
        bool isKnown = File.Exists(path) || File.Exists(Path.Combine(login.Root, SavedLogin.ClientFile));
        return isKnown ? NodeAddress.Split(UserFiles.ReadPublic(path)) : null;
    }

    private void Save(string name, string text)
    {
        try
        {
            Replace(Path.Combine(login.Root, name), text);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The login may be read-only, or gone. The next client then learns the addresses again.
        }
    }

    private void Replace(string path, string text)
    {
        string temporary = $"{path}.{Guid.NewGuid():N}";
        try
        {
            using (var file = new FileStream(temporary, FileMode.CreateNew))
            {
                // The folder is private. Its owner must be able to read what root has written.
                StateFolders.Publish(file);
                file.Write(Encoding.UTF8.GetBytes(text));
                file.Flush(flushToDisk: true);
            }

            // The user may have logged in to another cluster since.
            if (File.ReadAllText(login.CaPath) == _ca)
            {
                File.Move(temporary, path, overwrite: true);
            }
        }
        finally
        {
            File.Delete(temporary);
        }
    }
}
