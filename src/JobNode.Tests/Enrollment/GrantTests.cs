using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

/// <summary>How tokens and invitations are made and removed, and what a restore or a new CA does to them.</summary>
public sealed class GrantTests
{
    [Fact]
    [SystemTest]
    public async Task A_retry_gets_the_same_secret_from_the_next_leader_and_revives_no_removed_one()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        string admin = await cluster.SucceedAsync("tokens add script --scopes admin");
        string[] first = await MakeAllAsync(node: 1);
        string before = await ListAsync();

        int stopped = await cluster.Nodes.WaitForLeaderAsync();
        await cluster.Nodes.StopAsync(stopped);
        int leader = await cluster.Nodes.WaitForLeaderAsync();

        Assert.Equal(first, await MakeAllAsync(leader));
        Assert.Equal(before, await ListAsync());
        Assert.All(
            Directory.GetFiles($"{cluster.DataOf(stopped)}/journal"),
            file => Assert.DoesNotContain(first, File.ReadAllText(file, Encoding.Latin1).Contains));
        await SendAsync(cluster, leader, "DELETE /tokens/shop", admin, "key");
        Assert.Equal("409", $"{(await SendAsync(cluster, leader, "POST /tokens/shop?scopes=pull", admin, "key"))["status"]}");
        JsonNode next = await SendAsync(cluster, leader, "POST /tokens/shop?scopes=pull", admin, "another key");
        await SendAsync(cluster, leader, "DELETE /tokens/shop", admin, "key");
        Assert.Contains(Secrets.IdOf($"{next["token"]}"), await ListAsync());

        async Task<string> ListAsync() => await cluster.SucceedAsync("tokens list") + await cluster.SucceedAsync("invite list");

        async Task<string[]> MakeAllAsync(int node)
        {
            JsonNode token = await SendAsync(cluster, node, "POST /tokens/shop?scopes=pull", admin, "key");
            JsonNode made = await SendAsync(cluster, node, "POST /invitations?kind=client&client=bo&scopes=pull", admin, "key");
            string secret = Invitation.Parse($"{made["invitation"]}")!.Secret;
            JsonNode login = await SendAsync(cluster, node, "POST /login", secret, "key");
            return [token["token"]!.ToString(), secret, login["token"]!["token"]!.ToString()];
        }
    }

    [Fact]
    public async Task Without_a_CA_a_retry_makes_no_second_token_even_if_its_secret_is_lost()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await new TokenRemovals(cluster).CloseClusterAsync();
        Assert.Equal(await AddAsync(), await AddAsync());

        await cluster.StopAsync(0);
        await cluster.StartAsync();

        Assert.Contains("cannot be shown again", (await Assert.ThrowsAsync<HttpRequestException>(AddAsync)).Message);
        Assert.Single(cluster.Get<KnownConfig>(0).Current.Config.Tokens, token => token.Name == "shop");

        async Task<string?> AddAsync() =>
            (await cluster.RequestAsync(HttpMethod.Post, 0, "/tokens/shop?scopes=pull", ApiJson.Default.TokenView, key: "k"))
            .Token;
    }

    [Fact]
    public async Task No_field_is_ignored_and_an_invitation_lasts_as_long_as_it_says()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string admin = cluster.CredentialsOf(0).ReadLocalToken();
        string[] lines =
        [
            """POST /invitations?kind=node {"expires":"5m"}""",
            "POST /invitations?kind=node expires=5m",
            "POST /invitations?kind=node&expires=",
            "POST /invitations?kind=node&expires=9999999d",
            "POST /invitations?kind=node&expiry=5m",
            "POST /invitations?kind=node&scopes=pull",
            """POST /tokens/shop?scopes=admin {"scopes":"pull"}""",
            "POST /tokens/shop?scopes=pull&expires=5m",
            """DELETE /tokens/operator {"id":"3f9a21c07b"}""",
            "PUT /config/retention?value=2d 3d",
            "POST /login?scopes=pull",
        ];
        foreach (string line in lines)
        {
            Assert.Equal((line, "400"), (line, $"{(await SendAsync(cluster, 0, line, admin))["status"]}"));
        }

        await SendAsync(cluster, 0, "POST /invitations?kind=node&expires=5m {}", admin);
        await cluster.SucceedAsync("invite node --expires 2h");

        ClusterConfig config = cluster.Nodes.JobsOf(0).Read(tables => tables.Config.Current);
        Assert.Equal([1440L, 1440, 5, 120], config.Invitations.Select(made => (made.ExpiresMs - made.CreatedMs) / 60_000));
        Assert.Contains("was admitted as operator", await cluster.SucceedAsync("events"));
    }

    [Fact]
    public async Task A_token_is_removed_by_its_ID_or_its_secret_and_its_client_keeps_its_jobs()
    {
        const string Name = "0123456789abcdef0123456789abcdef";
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string invitation = await cluster.SucceedAsync($"invite client {Name} --scopes pull");
        string[] tokens = await Task.WhenAll(
            Enumerable.Range(0, 4).Select(_ => cluster.SucceedAsync($"tokens add {Name} --scopes enqueue,own")));
        JsonNode job = await SendAsync(cluster, 0, "PUT /enqueue?iterations=1 x", tokens[0]);

        await cluster.SucceedAsync($"tokens remove {Secrets.IdOf(tokens[0])}");
        Assert.Equal($"Removed 1 token of {Name}.", await cluster.SucceedAsync($"tokens remove {tokens[1]}"));
        await SendAsync(cluster, 0, $"DELETE /tokens/{tokens[2]}", cluster.CredentialsOf(0).ReadLocalToken());
        Assert.Contains("1 invitation", await cluster.SucceedAsync($"tokens remove {invitation}"));

        Assert.Equal([tokens[3]], tokens.Where(token => cluster.Nodes.Get<AcceptedTokens>(0).Find(token) is not null));
        Assert.Equal($"{job["id"]}", (await SendAsync(cluster, 0, $"GET /jobs/{job["id"]}", tokens[3]))["id"]!.ToString());
        Assert.NotNull((await SendAsync(cluster, 0, "GET /status", tokens[3]))["verdict"]);
        string events = $"{(await SendAsync(cluster, 0, "GET /events?last=1h", tokens[3]))["events"]}";
        Assert.Equal((true, false), (events.Contains("has started"), events.Contains("operator")));
        await cluster.SucceedAsync($"invite client {Name} --scopes pull");
        Assert.Contains("1 token and 1 invitation", await cluster.SucceedAsync($"tokens remove {Name}"));
    }

    [Fact]
    public async Task Removing_a_nodes_own_token_says_how_to_replace_it()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string leaked = cluster.CredentialsOf(0).ReadLocalToken();
        Assert.Matches("still valid.*credentials/token", (await cluster.RunAsync($"tokens remove {leaked}")).Errors);

        await File.WriteAllTextAsync($"{cluster.DataOf(0)}/credentials/token", Secrets.Create());
        await cluster.Nodes.StopAsync(0);
        await cluster.ServeAsync(0);

        Assert.Null(cluster.Nodes.Get<AcceptedTokens>(0).Find(leaked));
        Succeed(await cluster.RunOnAsync(0, "tokens list"));
    }

    [Fact]
    public async Task A_secret_in_place_of_a_name_is_neither_printed_nor_logged()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string[] secrets = [await cluster.SucceedAsync("tokens add shop --scopes pull"), cluster.NodeInvitation];
        string[] lines =
        [
            "X", "status X", "pull X", "status --token X", "status --token-file X", "tokens list X", "tokens add X --scopes pull",
            "tokens add a --scopes X", "invite client X --scopes pull", "invite node --expires X", "login --invitation-file X",
            "logout X", "members remove X", "members release X", "transfer X", "config get X", "config set retention X",
            "tokens remove X", "tokens remove X", "invite revoke X",
        ];
        List<string> texts = [];
        foreach (string line in secrets.SelectMany(secret => lines.Select(line => line.Replace("X", secret))))
        {
            CliRun run = await cluster.RunAsync(line);
            texts.Add(run.Output + run.Errors);
        }

        texts.Add(await cluster.SucceedAsync("events"));
        await cluster.Nodes.StopAsync(0);
        texts.AddRange(cluster.Nodes.Log.Format());
        texts.AddRange(
            Directory.GetFiles($"{cluster.DataOf(0)}/journal").Select(file => File.ReadAllText(file, Encoding.Latin1)));
        Assert.All(texts, text => Assert.DoesNotContain(secrets, text.Contains));
    }

    [Fact]
    public async Task Stored_tokens_work_beside_a_file_whose_tokens_must_be_removed_there()
    {
        const string Listed = "a+token/of=the-file";
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { ApiTokenFile = $"{options.DataDirectory}.tokens" });
        await File.WriteAllTextAsync(cluster.OptionsOf(0).ApiTokenFile!, $"{Listed} admin the-operator-of-the-file");
        await cluster.StartAsync();
        await Wait.UntilAsync(() => cluster.Get<VoterSet>(0).Supports(LogProtocol.Oldest), "it has a report");
        string stored = Succeed(await RunAsync("tokens add ana --scopes admin", Listed));

        foreach (string text in (string[])[Listed, "the-operator-of-the-file"])
        {
            CliRun run = await RunAsync($"tokens remove {text}", stored);
            Assert.Equal(1, run.Code);
            Assert.Contains("the-operator-of-the-file is still in --api-token-file", run.Errors);
            Assert.DoesNotContain(Listed, run.Errors);
        }

        Succeed(await RunAsync("tokens remove ana", Listed));

        Task<CliRun> RunAsync(string line, string token) =>
            CliRun.OfAsync(line, ("JOBNODE_NODE", $"{cluster.OptionsOf(0).Listen}"), ("JOBNODE_TOKEN", token));
    }

    [Fact]
    public async Task A_new_CA_keeps_jobs_and_settings_and_voids_the_old_tokens_before_a_leader_has_logged_it()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string old = await cluster.SucceedAsync("tokens add script --scopes admin");
        string invitation = Invitation.Parse(cluster.ClientInvitation)!.Secret;
        JsonNode job = await SendAsync(cluster, 0, "PUT /enqueue?iterations=1 x", old);
        await cluster.SucceedAsync("config set retention 30d");
        await cluster.Nodes.StopAsync(0);
        Succeed(await cluster.RunOnAsync(0, "recover --yes"));
        Directory.Delete(cluster.CredentialsOf(0).Root, recursive: true);
        await cluster.InitAsync();

        await cluster.ServeAsync(0);

        Assert.Null(cluster.Nodes.Get<AcceptedTokens>(0).Find(old));
        await cluster.SucceedAsync($"login {cluster.ClientInvitation}");
        Assert.Equal("401", $"{(await SendAsync(cluster, 0, "POST /tokens/kept?scopes=admin", old))["status"]}");
        Assert.Equal("403", $"{(await SendAsync(cluster, 0, "POST /login", invitation))["status"]}");
        Assert.Contains("completed", await cluster.SucceedAsync($"jobs {job["id"]}"));
        Assert.Equal("30d", await cluster.SucceedAsync("config get retention"));
    }

    [Theory]
    [InlineData("no tokens", false, "will be open")]
    [InlineData("no tokens", true, "all stored tokens and invitations are dropped")]
    [InlineData("no CA", false, "added after it are dropped")]
    [InlineData("this CA", true, "valid again")]
    [InlineData("another CA", true, "its stored tokens and invitations are dropped")]
    [InlineData("another CA", false, "its stored tokens and invitations are dropped")]
    public async Task Restore_says_who_can_use_the_cluster(string backupHas, bool hasCredentials, string warning)
    {
        await using var cluster = new SecureCluster(1);
        await (hasCredentials ? cluster.InitAsync() : Task.CompletedTask);
        var config = new ClusterConfig { RequiresTokens = true, Tokens = { new Grant { Hash = Secrets.Hash("token") } } };
        var tables = new JobTables();
        tables.Config.Restore(backupHas switch
        {
            "no tokens" => new(),
            "no CA" => config,
            "this CA" => new(config) { Authority = NodeCredentials.FingerprintOf(cluster.CredentialsOf(0).ReadCa()) },
            _ => new(config) { Authority = Secrets.Hash("another") },
        });
        string backup = Path.Combine(cluster.Home, "backup");
        await using (FileStream file = File.Create(backup))
        {
            LogProtocol.ToSnapshot(tables).Write(file);
        }

        Assert.Contains(warning, await OfflineData.RestoreAsync(backup, cluster.DataOf(0)));
        Assert.DoesNotContain("other tokens", await OfflineData.RecoverAsync(cluster.DataOf(0), apply: false, default));
        using (var data = new DataDirectory(cluster.DataOf(0)))
        {
            KnownConfig.Save(data, new() { Tokens = { new Grant { Hash = Secrets.Hash("later") } } });
        }

        Assert.Contains("other tokens", await OfflineData.RecoverAsync(cluster.DataOf(0), apply: false, default));
    }

    /// <summary>Sends "METHOD PATH [BODY]" as curl does with <c>--cacert</c>, and again after a 503.</summary>
    private static async Task<JsonNode> SendAsync(SecureCluster cluster, int node, string line, string token, string key = "")
    {
        var trust = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            CustomTrustStore = { cluster.CredentialsOf(node).ReadCa() },
        };
        using var client = new HttpClient(new SocketsHttpHandler { SslOptions = { CertificateChainPolicy = trust } });
        client.DefaultRequestHeaders.Authorization = new("Bearer", token);
        client.DefaultRequestHeaders.Add(ApiHeaders.IdempotencyKey, key);
        string[] words = line.Split(' ');
        string text = "";
        await Wait.UntilAsync(TrySendAsync, () => $"{line} is answered: {text}");
        return JsonNode.Parse(text)!;

        async Task<bool> TrySendAsync()
        {
            using var request = new HttpRequestMessage(new HttpMethod(words[0]), $"https://{cluster.ApiOf(node)}{words[1]}");
            request.Content = words is [_, _, var body] ? new StringContent(body) : null;
            using HttpResponseMessage response = await client.SendAsync(request);
            text = await response.Content.ReadAsStringAsync();
            return response.StatusCode != HttpStatusCode.ServiceUnavailable;
        }
    }
}
