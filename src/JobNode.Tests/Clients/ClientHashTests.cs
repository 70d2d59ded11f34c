using JobNode.Hashing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

[SystemTest("python3", "node")]
public sealed class ClientHashTests
{
    /// <summary>FIPS 180-4's example, the SHA-256 of "abc".</summary>
    private const string Digest = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    [Theory]
    [InlineData(Python, """
        client = jobnode.Cluster("NODE")
        job = client.wait(client.enqueue("abc", 1, hash="sha256", proof=True))
        print(job.hash, job.result, client.proof(job.id).split("\n")[0])
        print(client.proof(client.enqueue("abc", 10**15, hash="sha256", proof=True), partial=True).split("\n")[1])
        client.enqueue_many(["abc", "x" * (2 << 20)], 1, hash="sha256")
        client.enqueue("abc", 1, hash="sha512")
        print(*(f"{result.hash}:{len(result.result)}" for result in client.pull()))
        try:
            client.enqueue("abc", 1, hash="md5")
        except jobnode.Refused as error:
            print(error.kind, "sha512" in str(error) and "sha256" in str(error) and "both")
        """)]
    [InlineData(JavaScript, """
        const client = new Cluster("NODE");
        const job = await client.wait(await client.enqueue("abc", 1, { hash: "sha256", proof: true }));
        console.log(job.hash, job.result, (await client.proof(job.id)).split("\n")[0]);
        const endless = await client.enqueue("abc", 1e15, { hash: "sha256", proof: true });
        console.log((await client.proof(endless, { partial: true })).split("\n")[1]);
        await client.enqueueMany(["abc", "x".repeat(2 << 20)], 1, { hash: "sha256" });
        await client.enqueue("abc", 1, { hash: "sha512" });
        console.log(...(await client.pull()).map(result => `${result.hash}:${result.result.length}`));
        const error = await client.enqueue("abc", 1, { hash: "md5" }).catch(refused => refused);
        console.log(error.kind, error.message.includes("sha512") && error.message.includes("sha256") && "both");
        """)]
    public async Task Jobs_are_sent_with_a_function_and_show_it(string program, string code)
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        string node = $"{cluster.OptionsOf(0).Listen}";
        Assert.Equal(
            $"""
            sha256 {Digest} jobnode-proof 1 sha256
            1 {Digest}
            sha256:64 sha256:64 sha256:64 sha512:128
            hash-invalid both
            """,
            (await RunAsync(program, node, code.Replace("NODE", node, StringComparison.Ordinal))).Trim());
    }

    [Theory]
    [InlineData(Python, """
        client = jobnode.Cluster("NODE")
        for name in "NAMES".split():
            print(client.wait(client.enqueue_many(["abc"], 1, hash=name)[0]).result)
        """)]
    [InlineData(JavaScript, """
        const client = new Cluster("NODE");
        for (const hash of "NAMES".split(" ")) {
          console.log((await client.wait((await client.enqueueMany(["abc"], 1, { hash }))[0])).result);
        }
        """)]
    public async Task The_digest_that_a_client_computes_is_that_of_the_function(string program, string code)
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        string node = $"{cluster.OptionsOf(0).Listen}";
        string names = string.Join(' ', HashFunction.All.Select(function => $"{function.Name} {function.Title}"));
        Assert.Equal(
            names.Split(' ').Select(name => HashFunction.Find(name)!).Select(function => function.Format(function.Hash("abc"u8))),
            (await RunAsync(program, node, code.Replace("NODE", node).Replace("NAMES", names))).Trim().Split('\n'));
    }

    /// <summary>A newer node may have it, and would accept any digest of the right length.</summary>
    [Theory]
    [InlineData(Python, """jobnode.Cluster("NODE").enqueue_many(["abc"], 1, hash="sha3-256")""")]
    [InlineData(JavaScript, """await new Cluster("NODE").enqueueMany(["abc"], 1, { hash: "sha3-256" });""")]
    public async Task Data_is_uploaded_if_the_client_lacks_the_function(string program, string code)
    {
        string body = "";
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            body += new StreamReader(http.Request.Body).ReadToEndAsync().GetAwaiter().GetResult();
            return "[{\"id\":\"a\"}]";
        });
        await RunAsync(program, node.Address, code.Replace("NODE", node.Address));
        Assert.Contains("\"YWJj\"", body);
        Assert.DoesNotContain("digest", body);
    }
}
