using System.CommandLine;
using JobNode.Api;
using JobNode.Api.Rules;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Http;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary><c>jobnode login</c> and <c>jobnode logout</c>.</summary>
internal static class LoginVerbs
{
    public static Verb CreateLogin()
    {
        var verb = new Verb(
            "login",
            "Use a cluster from now on, with an invitation.",
            "jobnode login INVITATION && jobnode status",
            "jobnode login --invitation-file invitation.txt");
        var invitation = new InvitationFlags(verb);
        verb.DefineJson();
        return verb.WithAction(
            (parsed, cancellation) => LogInAsync(parsed, invitation.Read(parsed, isForClient: true), cancellation));
    }

    public static Verb CreateLogout()
    {
        var verb = new Verb("logout", "Forget the saved cluster, and give up its token.", "jobnode logout");
        verb.DefineJson();
        return verb.WithAction(async (parsed, cancellation) =>
        {
            SavedLogin login = PlaceOfLogin(parsed);
            if (!Directory.Exists(login.Root))
            {
                await parsed.WriteDetailAsync("You were not logged in.");
                return;
            }

            await GiveUpTokenAsync(parsed, login, cancellation);
            DurableFile.DeleteDirectory(login.Root);
            await parsed.WriteDetailAsync($"Logged out, and removed {login.Root}.");
        });
    }

    private static SavedLogin PlaceOfLogin(ParseResult parsed) => SavedLogin.OfUser(parsed.Variables.Find)
        ?? throw new CliException("a login is saved in your configuration directory, but you have none. Set XDG_CONFIG_HOME.");

    private static async Task LogInAsync(ParseResult parsed, Invitation invitation, CancellationToken cancellation)
    {
        SavedLogin login = PlaceOfLogin(parsed);
        (string address, string ca, LoginView granted) = await Inviter.UseAsync(
            parsed,
            invitation,
            async inviter => (
                inviter.Address,
                inviter.Ca.ExportCertificatePem(),
                await inviter.PresentAsync("/login", ApiJson.Default.LoginView, cancellation)),
            cancellation);
        if (Directory.Exists(login.Root))
        {
            await GiveUpTokenAsync(parsed, login, cancellation);
        }

        LoginFiles.Save(login, [address, .. granted.Nodes], ca, granted.Token.Token!);
        await parsed.WriteDetailAsync(
            $"Logged in to the cluster at {address} as {granted.Token.Name} ({string.Join(',', granted.Token.Scopes)}).\n"
            + $"Commands and the libraries now use it. Its CA and your token are in {login.Root}.");
        string[] overriding = ["JOBNODE_NODE", "JOBNODE_CA", "JOBNODE_TOKEN", "JOBNODE_TOKEN_FILE"];
        foreach (string name in overriding.Where(name => parsed.Variables.Find(name) is not null))
        {
            parsed.WriteNotice(
                $"the variable {name} comes before this login. To use the login, run '{Shell.UnsetCommand(name)}'.");
        }
    }

    /// <summary>The login ends here whatever the cluster says, so a failure is only reported.</summary>
    private static async Task GiveUpTokenAsync(ParseResult parsed, SavedLogin login, CancellationToken cancellation)
    {
        try
        {
            using ApiClient api = ConnectionFlags.Connect(parsed, login);
            await api.SendAsync(HttpMethod.Post, "/logout", cancellation);
        }
        catch (JobNodeException failure) when (failure.Status == StatusCodes.Status401Unauthorized)
        {
            // The cluster has already removed it.
        }
        catch (Exception error) when (error is JobNodeException or IOException)
        {
            parsed.WriteNotice(
                "the token of the last login could not be withdrawn, so it works until an operator runs 'jobnode tokens remove': "
                + error.Message);
        }
    }
}
