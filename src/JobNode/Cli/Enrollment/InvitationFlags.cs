using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Client.Settings;
using JobNode.Protocol;
using JobNode.Security.Enrollment;
using JobNode.Settings.Text;

namespace JobNode.Cli.Enrollment;

/// <summary>The ways in which <c>jobnode join</c> and <c>jobnode login</c> get their invitation.</summary>
internal sealed class InvitationFlags(Verb verb)
{
    private readonly Argument<string?> _word = verb.Define(new Argument<string?>("INVITATION")
    {
        Description = "From 'jobnode init' or 'jobnode invite'; or set JOBNODE_INVITATION.",
        Arity = ArgumentArity.ZeroOrOne,
    });

    private readonly Option<string?> _file = verb.Define(
        Flags.Path("--invitation-file", "FILE", "File with the invitation, which keeps it out of the shell's history."));

    /// <summary>This flag exists only for JOBNODE_INVITATION.</summary>
    private readonly Option<string?> _variable = verb.Define(new Option<string?>("--invitation") { Hidden = true });

    private readonly Option<HostPort[]> _via = verb.Define(Flags.Addresses(
        "--via", "HOST:PORT", HostPort.DefaultApiPort, "API address of a voter, if those in the invitation are out of reach."));

    /// <exception cref="CliException">There is no invitation of this kind. The message never quotes it.</exception>
    public Invitation Read(ParseResult parsed, bool isForClient)
    {
        string? file = parsed.GetValue(_file);
        if (parsed.GetValue(_word) is not null && file is not null && !parsed.IsFromVariable(_file))
        {
            throw new CliException(ExitCode.Usage, "give either an invitation or --invitation-file, not both.");
        }

        string text = parsed.GetValue(_word)
            ?? (file is null ? parsed.GetValue(_variable) : TextFile.Read(file, FileLimit.Invitation))
            ?? throw new CliException(
                ExitCode.Usage, "the invitation is missing. Paste the line that 'jobnode init' or 'jobnode invite' has printed.");
        Invitation invitation = Choose(text, isForClient);
        return ReadVia(parsed) is [_, ..] via ? invitation with { Addresses = via } : invitation;
    }

    public string[] ReadVia(ParseResult parsed) => [.. (parsed.GetValue(_via) ?? []).Select(address => $"{address}")];

    /// <summary>The text may be all that <c>jobnode init</c> has printed, with an invitation of each kind.</summary>
    private static Invitation Choose(string text, bool isForClient)
    {
        InvitationKind[] kinds = isForClient ? [InvitationKind.Client] : [InvitationKind.Node, InvitationKind.ComputeOnly];
        Invitation[] all = Invitation.FindAll(text);
        Invitation[] fitting = Array.FindAll(all, invitation => kinds.Contains(invitation.Kind));
        if (fitting is [var only])
        {
            return only;
        }

        bool hasPrefix = Array.Exists(kinds, kind => text.Contains(Invitation.PrefixOf(kind), StringComparison.Ordinal));
        string problem = fitting.Length switch
        {
            > 1 => $"the text has {fitting.Length} invitations for this command. Keep only the one that you mean.",
            _ when hasPrefix || all.Length == 0 =>
                "the invitation is mistyped or incomplete. Copy it again: it is one word that begins with 'jobnode-'.",
            _ when isForClient =>
                $"this invitation is for nodes: use it with 'jobnode join', or get one with {SavedLogin.InviteCommand}.",
            _ => "this invitation is for a client: use it with 'jobnode login', or get one with 'jobnode invite node'.",
        };
        throw new CliException(ExitCode.Usage, problem);
    }
}
