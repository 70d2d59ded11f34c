using System.Text;
using System.Text.Json;
using JobNode.Cli.Output;
using JobNode.Cli.Sums;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Sums;

/// <summary>Tests <c>jobnode verify --check</c>. The expected output is that of sha512sum from GNU coreutils 9.1.</summary>
public sealed class SumCheckTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory(path => path.Replace('\\', '/'));

    private string List => $"{_directory}/sums";

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("HEX  a b", "a b")]
    [InlineData("HEX *a", "a")]
    [InlineData("HEX a", "a")]
    [InlineData("HEX\ta", "a")]
    [InlineData("HEX  *a ", "*a ")]
    [InlineData("HEX (a)", "(a)")]
    [InlineData(" \tHEX  a\r\n", "a")]
    [InlineData("# HEX  a\n\nHEX  b", "b")]
    [InlineData("\uFEFFHEX  a\n\uFEFFHEX  b", "a|b")]
    [InlineData("SHA256 (a (1) = b) = HEX", "a (1) = b")]
    [InlineData("SHA256(a)= HEX", "a")]
    [InlineData("SHA2-256(a)= HEX\nsha2-256 (b) = HEX\nSHA2-512(c)= HEXHEX", "a|b|c")]
    [InlineData("SHA2-512/256(a)= HEX\nSHA3-256(a)= HEX\nSHA2-512(a)= HEX\nSHA2-384(a)= HEX", "", 1, 2, 3, 4)]
    [InlineData(@"HEX  a\nb", @"a\nb")]
    [InlineData(@"\HEX  a\nb\\c\r", "a\nb\\c\r")]
    [InlineData(@"\SHA256 (a\nb) = HEX", "a\nb")]
    [InlineData("HEX a\nHEX  b", "a| b")]
    [InlineData("HEX  a\nHEX b", "a", 2)]
    [InlineData("HEX\nHEX \nHEX0  a\nHEX(a)\n \n # a", "", 1, 2, 3, 4, 5, 6)]
    [InlineData("SHA512 (a) = HEX\nSHA256 (a) HEX\nSHA256 (a) = HEX \nMD5 (a) = HEX", "", 1, 2, 3, 4)]
    [InlineData("\\HEX  a\\t\n\\HEX  a\\", "", 1, 2)]
    [InlineData("HEX  -", "", 1)]
    public void Lines_are_read_as_sha256sum_reads_them(string text, string names, params int[] malformed)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(text.Replace("HEX", new string('A', 64), StringComparison.Ordinal));
        var list = new SumList(bytes, function: null, isStandardInput: true);
        Assert.Equal(names, string.Join('|', list.Lines.Select(line => Encoding.UTF8.GetString(line.Path))));
        Assert.Equal(malformed, list.Malformed);
    }

    [Fact]
    public void A_name_that_is_not_UTF8_keeps_its_bytes() => Assert.Equal(
        [0xff, 0xe9], new SumList(Encoding.Latin1.GetBytes($"{0:x128}  ÿé"), null, isStandardInput: false).Lines[0].Path);

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public async Task A_list_may_be_saved_on_Windows(string encoding)
    {
        await File.WriteAllTextAsync(List, $"{Sum("café", 5)}\r\n{Sum("b", 5)}\r\n", Encoding.GetEncoding(encoding));
        Assert.Equal((0, "café: OK\nb: OK\n", ""), await CheckAsync("-i 5"));
    }

    [Theory]
    [InlineData("utf-16", "utf-8", "line 2 was appended in another encoding")]
    [InlineData("utf-8", "utf-16", "line 2 has a NUL byte")]
    public async Task A_list_in_two_encodings_fails_whole(string first, string second, string cause)
    {
        await File.WriteAllLinesAsync(List, [Sum("a", 1)], Encoding.GetEncoding(first));
        await File.AppendAllLinesAsync(List, [Sum("b", 1)], Encoding.GetEncoding(second));
        (int code, string output, string errors) = await CheckAsync("-i 1 --ignore-missing");
        Assert.Equal((1, ""), (code, output));
        Assert.StartsWith($"jobnode: sums cannot be read as a list of sums: {cause}. ", errors);
    }

    /// <summary>The system would end the path at the NUL, and so check only the first file.</summary>
    [Fact]
    public async Task A_list_from_sha512sum_zero_fails_whole()
    {
        await File.WriteAllTextAsync(List, $"{Sum("a", 1)}\0{Sum("b", 1)}\0");
        (int code, string output, string errors) = await CheckAsync("-i 1");
        Assert.Equal((1, ""), (code, output));
        Assert.Contains("line 1 has a NUL byte", errors);
    }

    [Theory]
    [InlineData("")]
    [InlineData("--ignore-missing")]
    public async Task A_missing_file_whose_name_is_not_UTF8_fails_and_names_the_remedy(string flags)
    {
        await File.WriteAllLinesAsync(List, [Sum("a", 1), Sum("café", 1)], Encoding.Latin1);
        (int code, string output, string errors) = await CheckAsync($"-i 1 {flags}");
        Assert.Equal(1, code);
        Assert.Matches("^a: OK\ncaf.*: FAILED open or read\n$", output);
        Assert.Contains("its name in the list is not UTF-8: save the list as UTF-8", errors);
    }

    [Theory]
    [InlineData("\r", "")]
    [InlineData("  \n", "")]
    [InlineData("\t\r\n", "--ignore-missing")]
    public async Task Line_ends_that_become_part_of_a_name_are_named_as_the_cause(string lineEnd, string flags)
    {
        Needs.Unix();
        await File.WriteAllTextAsync(List, Sum("a", 1) + lineEnd + Sum("b", 1) + lineEnd);
        (int code, _, string errors) = await CheckAsync($"-i 1 {flags}");
        Assert.Equal(1, code);
        Assert.EndsWith("remove the trailing blanks, and save the list with LF or CRLF line ends.\n", errors);
    }

    [Fact]
    public void OpenSSL_may_put_colons_between_the_bytes()
    {
        byte[] line = Encoding.UTF8.GetBytes($"SHA2-256(a:b)= {string.Join(':', Enumerable.Repeat("0f", 32))}");
        SumLine sum = Assert.Single(new SumList(line, function: null, isStandardInput: false).Lines);
        Assert.Equal("a:b", Encoding.UTF8.GetString(sum.Path));
        Assert.Equal(string.Concat(Enumerable.Repeat("0f", 32)), sum.Function.Format(sum.Digest));
    }

    [Theory]
    [InlineData("utf-8", "", @"\")]
    [InlineData("utf-16", "", @"\")]
    [InlineData("utf-8", @"\", @"\\")]
    public async Task Backslashes_are_separators_unless_a_file_has_that_name(string encoding, string prefix, string separator)
    {
        Needs.Unix();
        Directory.CreateDirectory($"{_directory}/d");
        Sum("d/literal", 2);
        string[] lines = [Sum("d/café", 2).Replace("/d/", @"/d\", StringComparison.Ordinal), Sum(@"d\literal", 2)];
        await File.WriteAllLinesAsync(
            List,
            lines.Select(line => prefix + line.Replace(@"\", separator, StringComparison.Ordinal)),
            Encoding.GetEncoding(encoding));

        Assert.Equal(
            (0, "d/café: OK\nd\\literal: OK\n",
                "jobnode: sums: reading the backslashes in 1 name as the separators of Windows.\n"),
            await CheckAsync("-i 2"));
        Assert.Equal((0, "", ""), await CheckAsync("-i 2 --status"));
    }

    [Theory]
    [InlineData(@"C:\photos\1.jpg", "")]
    [InlineData("d:/photos/1.jpg", "")]
    [InlineData(@"\\nas\photos\1.jpg", "--ignore-missing")]
    public async Task Absolute_paths_of_Windows_are_named_as_the_cause(string path, string flags)
    {
        Needs.Unix();
        await File.WriteAllTextAsync(List, $"{0:x128} *{path}\r\n");
        (int code, _, string errors) = await CheckAsync($"-i 1 {flags}");
        Assert.Equal(1, code);
        Assert.Contains($"absolute Windows paths that were not found, such as {path}. ", errors);
        Assert.DoesNotContain("Is this the directory", errors);
    }

    /// <summary>The file is missing, so any attempt to read it would be reported.</summary>
    [Theory]
    [InlineData("--check LIST")]
    [InlineData("MISSING --result HEX")]
    public async Task The_cluster_is_asked_before_any_file_is_read(string arguments)
    {
        // The caller of a fake node has no permissions.
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");
        await File.WriteAllTextAsync(List, $"{0:x128}  {_directory}/missing\n");
        arguments = arguments.Replace("HEX", $"{0:x128}").Replace("LIST", List).Replace("MISSING", $"{_directory}/missing");

        CliRun run = await node.RunAsync($"verify {arguments} -i 2 --cluster");

        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.StartsWith("jobnode: --cluster sends jobs, but ana may not.", run.Errors);
    }

    [Fact]
    public async Task Sums_of_one_iteration_need_no_cluster()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");
        await File.WriteAllTextAsync(List, Sum("a", 1));
        Assert.Equal(0, (await node.RunAsync($"verify --check {List} -i 1 --cluster")).Code);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(1000)]
    public async Task Damaged_and_missing_files_and_malformed_lines_are_reported(int iterations)
    {
        string[] names = ["a", "missing", "damaged", "b"];
        await File.WriteAllLinesAsync(List, [.. names.Select(name => Sum(name, iterations)), "junk", "junk"]);
        File.Delete($"{_directory}/missing");
        await File.AppendAllTextAsync($"{_directory}/damaged", "!");
        (int code, string output, string errors) = await CheckAsync($"-i {iterations}");
        Assert.Equal((1, "a: OK\nmissing: FAILED open or read\ndamaged: FAILED\nb: OK\n"), (code, output));
        Assert.StartsWith("jobnode: missing: ", errors);
        Assert.EndsWith(
            "jobnode: WARNING: 2 lines are improperly formatted\njobnode: WARNING: 1 listed file could not be read\n"
            + "jobnode: WARNING: 1 computed checksum did NOT match\n",
            errors);

        Assert.Equal("damaged: FAILED\n", (await CheckAsync($"-i {iterations} --quiet --ignore-missing")).Output);
        Assert.Equal((1, "", ""), await CheckAsync($"-i {iterations} --status --ignore-missing"));
        Assert.Equal(
            [("a", true, false), ("missing", false, true), ("damaged", false, false), ("b", true, false)],
            (await CheckAsync($"-i {iterations} --json")).Output.TrimEnd().Split('\n')
                .Select(line => JsonSerializer.Deserialize(line, CliJson.Default.VerifiedFile)!)
                .Select(file => (file.File, file.Equal, file.Error is not null)));
    }

    [Fact]
    public async Task Each_line_has_its_own_function_unless_one_is_named()
    {
        await File.WriteAllLinesAsync(List, [Sum("a", 3, "sha256"), Sum("b", 3)]);
        Assert.Equal((0, "a: OK\nb: OK\n", ""), await CheckAsync("-i 3 --strict"));
        Assert.Equal(
            (0, "b: OK\n",
                "jobnode: sums: 1: improperly formatted checksum line\njobnode: WARNING: 1 line is improperly formatted\n"),
            await CheckAsync("-i 3 --hash sha512 --warn"));
        Assert.Equal(1, (await CheckAsync("-i 3 --hash sha512 --strict")).Code);
    }

    [Fact]
    public async Task A_check_of_no_file_fails()
    {
        await File.WriteAllTextAsync(List, "junk\n");
        Assert.Equal((1, "", "jobnode: sums: no properly formatted checksum lines found\n"), await CheckAsync("-i 2"));
        await File.WriteAllTextAsync(List, $"{0:x128}  {_directory}/missing\n");
        Assert.Equal((1, "", "jobnode: sums: no file was verified\n"), await CheckAsync("-i 2 --ignore-missing"));
        Assert.EndsWith("Is this the directory in which the list was made?\n", (await CheckAsync("-i 2")).Errors);
    }

    [Fact]
    public async Task A_name_with_a_line_feed_is_reported_on_one_line()
    {
        Needs.Unix();
        await File.WriteAllTextAsync(List, @"\" + Sum("a\nb", 2).Replace("\n", @"\n", StringComparison.Ordinal));
        Assert.Equal((0, "\\a\\nb: OK\n", ""), await CheckAsync("-i 2"));
    }

    [Fact]
    public async Task If_every_line_fails_the_count_is_questioned_and_searched()
    {
        await File.WriteAllLinesAsync(List, [Sum("a", 1000), Sum("b", 1000)]);
        (int code, string output, string errors) = await CheckAsync("-i 100");
        Assert.Equal((1, "a: FAILED\nb: FAILED\n"), (code, output));
        Assert.Contains("Is --iterations 100 the count that the list was made with?", errors);
        Assert.EndsWith("use --iterations 1000.\n", errors);
    }

    [Fact]
    public async Task A_list_of_several_chunks_is_reported_in_order()
    {
        string[] sums = [Sum("a", 2), Sum("b", 2), Sum("c", 2)];
        await File.WriteAllLinesAsync(List, Enumerable.Range(0, 66_000).Select(i => sums[i % 3]));
        Assert.Equal((0, string.Concat(Enumerable.Repeat("a: OK\nb: OK\nc: OK\n", 22_000)), ""), await CheckAsync("-i 2"));
    }

    [Fact]
    public async Task The_cluster_goes_on_after_a_damaged_file_and_leaves_nothing_to_pull()
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await File.WriteAllLinesAsync(List, [Sum("damaged", 49), Sum("missing", 50), Sum("a", 50), Sum("b", 50, "sha256")]);
        File.Delete($"{_directory}/missing");
        (int code, string output, string errors) = await CheckAsync($"-i 50 --cluster --node {cluster.Api(0, "/").Authority}");
        Assert.Equal((1, "damaged: FAILED\nmissing: FAILED open or read\na: OK\nb: OK\n"), (code, output));
        Assert.Contains("checking 2 pieces on the cluster", errors);
        Assert.Empty(await cluster.PullAsync(0, 10));
    }

    [Theory]
    [InlineData("--check sums", "the --iterations that it was made with")]
    [InlineData("--check sums other -i 1", "takes one list")]
    [InlineData("--check sums -i 1 --step 1", "--step cannot be used with --check")]
    [InlineData("sums -i 1 --status", "--status needs --check")]
    [InlineData("sums -i 1", "For a list of sums, add --check")]
    public async Task Flags_that_do_not_fit_are_refused(string flags, string hint)
    {
        CliRun run = await CliRun.OfAsync($"verify {flags}");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors);
    }

    /// <summary>Creates a file, and returns its line.</summary>
    private string Sum(string name, int iterations, string hash = "sha512")
    {
        File.WriteAllText($"{_directory}/{name}", name);
        byte[] sum = TestChain.Iterate(hash, Encoding.UTF8.GetBytes(name), iterations);
        return $"{Convert.ToHexStringLower(sum)}  {_directory}/{name}";
    }

    /// <summary>Omits the directory from the names in the output.</summary>
    private async Task<(int Code, string Output, string Errors)> CheckAsync(string flags)
    {
        CliRun run = await CliRun.OfAsync($"verify --check {List} {flags}");
        string Shorten(string text) => text.Replace($"{_directory}/", "", StringComparison.Ordinal).ReplaceLineEndings("\n");
        return (run.Code, Shorten(run.Output), Shorten(run.Errors));
    }
}
