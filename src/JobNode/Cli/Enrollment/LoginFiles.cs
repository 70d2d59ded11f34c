using JobNode.Client.Http;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary>The contents of a user's <see cref="SavedLogin"/>. Only that user can read it.</summary>
/// <param name="Ca">The CA's certificate in PEM format.</param>
/// <param name="Token">The token.</param>
/// <param name="Client">The token's name and scopes, as <c>jobnode login</c> prints them. Empty before 0.28.</param>
/// <param name="Invitation">The ID of the invitation that was last used. Empty before 0.28.</param>
/// <param name="Nodes">All addresses.</param>
/// <param name="Via">See <see cref="SavedLogin.ViaFile"/>.</param>
internal sealed record LoginFiles(string Ca, string Token, string Client, string Invitation, string[] Nodes, string[] Via)
{
    private const string InvitationFile = "invitation-id";

    /// <exception cref="IOException">The login is damaged.</exception>
    public static LoginFiles Read(SavedLogin login) => new(
        ReadText(login.Root, SavedLogin.CaFile),
        login.ReadToken(),
        ReadText(login.Root, SavedLogin.ClientFile),
        ReadText(login.Root, InvitationFile),
        login.ReadNodes(),
        NodeAddress.Split(ReadText(login.Root, SavedLogin.ViaFile)));

    /// <param name="used">The address that has answered, and the others that the user has named.</param>
    /// <param name="voters">The addresses that the cluster advertises.</param>
    public LoginFiles WithNodes(string[] used, IReadOnlyList<string> voters) =>
        this with { Nodes = [.. used, .. voters], Via = [.. used.Except(voters)] };

    /// <summary>Replaces the whole folder, so that no reader combines one cluster's token with another's CA.</summary>
    public void Replace(SavedLogin login) => DurableFile.WriteDirectory(login.Root, WriteChanges);

    /// <summary>
    /// Updates a login in place, writing only the files that differ. Readers never find the folder missing, and it may be
    /// read-only if nothing has changed.
    /// </summary>
    public void WriteChanges(string folder)
    {
        Write(SavedLogin.CaFile, Ca);
        Write(SavedLogin.TokenFile, Token);
        Write(SavedLogin.ClientFile, Client);
        Write(InvitationFile, Invitation);
        Write(SavedLogin.ViaFile, SavedNodes.Format(Via));
        Write(SavedLogin.NodesFile, SavedNodes.Format(Nodes));

        void Write(string name, string text)
        {
            if (ReadText(folder, name) != text.Trim())
            {
                DurableFile.WriteText(Path.Combine(folder, name), $"{text.Trim()}\n");
            }
        }
    }

    /// <summary>Keeps the token out of logs and messages.</summary>
    public override string ToString() => $"the login to the cluster at {Nodes[0]}{(Client.Length > 0 ? $" as {Client}" : "")}";

    /// <summary>Accepts a corrupt file, so that a new login can replace it.</summary>
    private static string ReadText(string folder, string name)
    {
        string path = Path.Combine(folder, name);
        return File.Exists(path) ? TextFile.Decode(TextFile.ReadBytes(path, FileLimit.Certificates)).Trim() : "";
    }
}
