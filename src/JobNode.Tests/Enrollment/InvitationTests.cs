using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using JobNode.Api.Config;
using JobNode.Harness;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

public sealed class InvitationTests
{
    private static readonly Invitation Example =
        new(InvitationKind.Node, ByteString.CopyFrom(new byte[32]), Secrets.Create(), ["10.0.0.1:5000", "[2001:db8::1]:5000"]);

    [Theory]
    [InlineData("WORD")]
    [InlineData("\uFEFF\"WORD\"\r\n")]
    [InlineData("  jobnode join WORD\n")]
    [InlineData("Run 'jobnode join WORD'. A jobnode-node-word is secret.")]
    [InlineData("WORD\nThanks\n\n> WORD && jobnode serve")]
    public void It_is_read_as_people_paste_it(string text)
    {
        Invitation read = Invitation.Parse(text.Replace("WORD", Example.Word.Insert(70, "\r\n> ")))!;

        Assert.Equal(Example.Word, read.Word);
        Assert.Equal(Example.Addresses, read.Addresses);
    }

    [Theory]
    [InlineData("=\r\n")]
    [InlineData("\n| ")]
    [InlineData("\u200B")]
    public void It_is_read_however_a_mail_has_broken_it(string gap) =>
        Assert.Equal(Example.Word, Invitation.Parse(Example.Word.Insert(70, gap))?.Word);

    [Fact]
    public void Every_changed_or_missing_character_is_noticed()
    {
        string word = Example.Word;

        Assert.All(Enumerable.Range(0, word.Length), at =>
        {
            Assert.Null(Invitation.Parse(word.Remove(at, 1)));
            Assert.Null(Invitation.Parse(word.Remove(at, 1).Insert(at, word[at] == 'A' ? "Q" : "A")));
        });
        Assert.Null(Invitation.Parse(word.Replace("-node-", "-client-")));
    }

    [Fact]
    public void Unknown_invitations_are_limited_by_address_and_minute()
    {
        var time = new ManualClock();
        var limit = new GuessLimit(time);
        Assert.All(Enumerable.Range(0, 100), _ => Assert.True(limit.TryAttempt("a", isKnown: true)));
        Assert.All(Enumerable.Range(0, GuessLimit.MaxPerMinute), _ => Assert.True(limit.TryAttempt("a", isKnown: false)));

        Assert.False(limit.TryAttempt("a", isKnown: true));
        Assert.True(limit.TryAttempt("b", isKnown: false));
        time.Advance(TimeSpan.FromMinutes(1));
        Assert.True(limit.TryAttempt("a", isKnown: false));
    }

    [Fact]
    public void Guesses_from_countless_addresses_keep_no_newcomer_out()
    {
        var limit = new GuessLimit(new ManualClock());
        int answered = Enumerable.Range(0, 2 * GuessLimit.MaxAddresses).Count(i => limit.TryAttempt($"{i}", isKnown: false));

        Assert.True(limit.TryAttempt("newcomer", isKnown: true));
        Assert.Equal(GuessLimit.MaxAddresses, answered);
    }

    [Fact]
    public async Task One_that_is_mistyped_revoked_expired_guessed_or_of_the_wrong_kind_enrolls_nobody()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Invitation client = Invitation.Parse(cluster.ClientInvitation)!;
        Invitation node = Invitation.Parse(cluster.NodeInvitation)!;
        string revoked = await cluster.SucceedAsync("invite node");
        await cluster.SucceedAsync($"invite revoke {revoked}");

        await RefuseAsync(node.Word[..^1], "mistyped or incomplete");
        await RefuseAsync($"{client.Word},{node.Word[..^1]}", "mistyped or incomplete");
        await RefuseAsync($"{revoked},{node.Word}", "has 2 invitations");
        await RefuseAsync(client.Word, "for a client");
        await RefuseAsync((client with { Kind = InvitationKind.Node }).Word, "for a client");
        await RefuseAsync(revoked, "has been revoked");
        await RefuseAsync(node.Word, "cannot call the new node", $"--advertise 127.0.0.1:{FreePorts.Take(1)[0]}");
        Assert.Contains(
            "for nodes", (await cluster.RunAsync($"login {(node with { Kind = InvitationKind.Client }).Word}")).Errors);
        await cluster.SucceedAsync("logout");
        cluster.Nodes.Clock.Skip(Invitation.DefaultLifetime);
        await RefuseAsync(node.Word, "expired at");
        Assert.Contains("expired at", (await cluster.RunAsync($"login {client.Word}")).Errors);
        for (int guess = 0; guess < GuessLimit.MaxPerMinute; guess++)
        {
            await cluster.JoinAsync(1, (node with { Secret = Secrets.Create() }).Word);
        }

        await RefuseAsync((node with { Secret = Secrets.Create() }).Word, "too many unknown invitations");

        async Task RefuseAsync(string word, string reason, string flags = "")
        {
            CliRun run = await cluster.JoinAsync(1, word, flags);
            Assert.Contains(reason, run.Errors);
            Assert.DoesNotContain(word[^20..], run.Errors);
            Assert.NotEqual(0, run.Code);
            Assert.Null(NodeCredentials.Find(cluster.DataOf(1)));
        }
    }

    [Theory]
    [InlineData("its own CA")]
    [InlineData("a copy of the CA's certificate")]
    [InlineData("a compute-only node's certificate")]
    [SystemTest]
    public async Task An_impostor_at_the_right_address_learns_no_secret(string has)
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 2);
        string[] commands =
            [$"login {cluster.ClientInvitation}", $"join {cluster.NodeInvitation} --data-dir {cluster.DataOf(1)}-2"];
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        await cluster.InitAsync(2);
        await cluster.Nodes.StopAsync(0);
        TlsFiles own = cluster.CredentialsOf(has.Contains("compute-only") ? 1 : 2).Tls;
        string ca = await File.ReadAllTextAsync(cluster.CredentialsOf(has == "its own CA" ? 2 : 0).Tls.Ca!);
        var seen = new ConcurrentQueue<string>();
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(
            IPEndPoint.Parse(cluster.ApiOf(0)), port => port.UseHttps(X509Certificate2.CreateFromPemFile(own.Certificate))));
        await using WebApplication impostor = builder.Build();
        impostor.Run(http =>
        {
            seen.Enqueue(
                $"{http.Request.Method} {http.Request.Path}{http.Request.QueryString}{http.Request.Headers.Authorization}");
            return http.Response.WriteAsync(ca, http.RequestAborted);
        });
        await impostor.StartAsync();

        foreach (string command in commands)
        {
            string port = command.StartsWith("join", StringComparison.Ordinal)
                ? $"--cluster-listen 127.0.0.1:{FreePorts.Take(1)[0]}"
                : "";
            Assert.NotEqual(0, (await cluster.RunAsync($"{command} {port}")).Code);
        }

        Assert.Equal(["GET /ca.pem"], seen.Distinct());
    }

    [Fact]
    public async Task It_can_come_from_a_file_or_a_variable()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string file = Path.Combine(cluster.DataOf(0), "invitation");
        string word = await cluster.SucceedAsync("invite client ana --scopes pull,own");
        await File.WriteAllTextAsync(file, $"Nodes:\n  {cluster.NodeInvitation}\nYou:\n  {word}\nBoth last a day");

        Assert.Contains("as ana (pull,own)", await cluster.SucceedAsync($"login --invitation-file {file}"));
        Assert.Contains(
            "as operator", Succeed(await cluster.RunAsync("login", ("JOBNODE_INVITATION", cluster.ClientInvitation))));
        Assert.Contains("ana", await cluster.SucceedAsync("tokens list"));
    }
}
