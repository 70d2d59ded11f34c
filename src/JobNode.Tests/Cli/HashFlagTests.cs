using JobNode.Hashing;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

public sealed class HashFlagTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Theory]
    [EachFunction]
    public async Task Results_are_printed_as_the_checksum_program_of_their_function_prints_them(string hash)
    {
        (string directory, string title) = (node.MakeFiles(1), HashFunction.Find(hash)!.Title);
        string sums = await Shell.RunAsync($"{hash}sum {directory}/0");
        string enqueue = $"enqueue {directory} --iterations 1 --batch {hash} --hash {title}";
        string id = (await node.RunAsync("ana", enqueue)).Output.Trim();

        Assert.Equal(sums.Trim(), (await node.RunAsync("ana", $"{enqueue} --wait")).Output.Trim());
        Assert.Equal(sums.Trim(), (await node.RunAsync("ana", $"wait {id} --sums")).Output.Trim());
        Assert.Equal($"{sums.Split(' ')[0]}\n", (await node.RunAsync("ana", $"wait {id}")).Output);
        Assert.Equal(sums.Trim(), (await node.RunAsync("ana", $"pull --batch {hash} --all")).Output.Trim());
        Assert.Contains($"\nhash      {hash}\n", (await node.RunAsync("ana", $"jobs {id}")).Output);
        Assert.StartsWith($"Right: {title}", (await node.RunAsync("ana", $"verify {directory}/0 {id}")).Output);
    }

    [Fact]
    public async Task A_file_is_a_duplicate_only_with_the_same_function()
    {
        string enqueue = $"enqueue {node.MakeFiles(1)} --iterations 5 --batch functions";
        List<string> ids = [];
        foreach (string flag in (string[])["", " --hash sha512", " --hash sha256", " --hash sha256"])
        {
            ids.Add(Assert.Single(SharedNode.LinesOf(await node.RunAsync("ana", enqueue + flag))));
        }

        Assert.Equal([ids[0], ids[0], ids[2], ids[2]], ids);
        Assert.NotEqual(ids[0], ids[2]);
    }

    [Fact]
    public async Task The_default_function_is_left_out_of_the_request_because_older_nodes_would_reject_it()
    {
        string file = $"{node.MakeFiles(1)}/0";
        await using FakeNode old = await FakeNode.StartAsync(_ => FakeNode.Accepted);
        await old.RunAsync($"enqueue {file} --iterations 3 --hash sha512");
        Assert.DoesNotContain("hash=", Assert.Single(old.Changes), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Another_function_is_rejected_with_the_names_of_all()
    {
        CliRun run = await CliRun.OfAsync("enqueue - --iterations 3 --hash md5");
        Assert.Equal(2, run.Code);
        Assert.Matches($"Invalid value 'md5' for --hash: expected {string.Join("(,| or) ", HashFunction.All)}[.]", run.Errors);
    }
}
