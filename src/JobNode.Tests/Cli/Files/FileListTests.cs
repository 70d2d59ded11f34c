using System.Security.Cryptography;
using System.Text;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Files;

/// <summary><c>enqueue --files-from</c>. In the lists, ~ is a folder with the files 0 to 3.</summary>
public sealed class FileListTests(SharedNode node) : IClassFixture<SharedNode>
{
    private readonly string _folder = node.MakeFiles(4);
    private readonly string _batch = $"{Guid.NewGuid():N}";

    private string List => $"{_folder}.list";

    [Fact]
    [SystemTest]
    public async Task A_hundred_thousand_names_some_with_line_breaks_are_one_run()
    {
        Needs.Linux();
        string[] paths =
            [.. Enumerable.Range(0, 100_000).Select(i => i % 1000 == 0 ? $"{_folder}/a\n{i}\r" : $"{_folder}/a {i}")];
        Array.ForEach(paths, path => File.WriteAllText(path, path));
        await File.WriteAllTextAsync(List, string.Concat(paths.Select(path => $"{path}\0")));

        CliRun run = await SendAsync("--null --wait");
        Assert.Equal(new CliRun(0, SumsOf(paths), "", null), run);
        Assert.Equal(run, await node.RunAsync("ana", $"results -b {_batch}"));
    }

    [Theory]
    [InlineData("~/1\n~/0\n", "utf-8", "")]
    [InlineData("~/1\n~/0", "utf-8", "")]
    [InlineData("\n~/1\n\n  \n~/0\n\n", "utf-8", "")]
    [InlineData("\uFEFF~/1\r\n\r\n\uFEFF~/0\r\n", "utf-8", "")]
    [InlineData("\uFEFF~/1\r\n~/0\r\n", "utf-16", "")]
    [InlineData("\uFEFF~/1\r\n~/0\r\n", "utf-16BE", "")]
    [InlineData("~\\1\r\n~\\0\r\n", "utf-8", "")]
    [InlineData("~/1\n~/0\n~/./1\n", "utf-8", "")]
    [InlineData("~/1\0~/0\0", "utf-8", " --null")]
    [InlineData("~/1\0\0~/0", "utf-8", " --null")]
    public async Task A_list_is_read_as_people_save_it(string text, string encoding, string flags)
    {
        Save(text, encoding);
        Assert.Equal(new CliRun(0, SumsOf($"{_folder}/1", $"{_folder}/0"), "", null), await SendAsync($"--wait{flags}"));
    }

    [Theory]
    [InlineData("~/0\0~/1\0", "utf-8", "", "add --null")]
    [InlineData("~/0\n~/1\n", "utf-16", "", "UTF-8")]
    [InlineData("~/0\n~/1\n", "utf-8", "--null", "remove --null")]
    [InlineData("~/0\r~/1\r", "utf-8", "", "carriage returns")]
    [InlineData("~/0\n~/gone\n", "utf-8", "", "/gone', which does not exist")]
    [InlineData("~/0\n\"~/1\"\n", "utf-8", "", "quotes")]
    [InlineData("~/0 \n", "utf-8", "", "spaces")]
    [InlineData("~/0\n~/é\n", "latin1", "", "UTF-8")]
    [InlineData("-\n", "utf-8", "", "'./-', which does not exist")]
    [InlineData("\n", "utf-8", "", "no files")]
    public async Task A_bad_list_sends_nothing_and_names_the_cause(string text, string encoding, string flags, string cause)
    {
        Save(text, encoding);
        CliRun run = await SendAsync(flags);
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains(cause, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "FILE is missing")]
    [InlineData(" ~ --null", "--null needs --files-from")]
    [InlineData(" --files-from ~/gone", "/gone does not exist")]
    [InlineData(" --files-from ~", "is a directory")]
    [InlineData(" --files-from /dev/null", "no files")]
    [InlineData(" - --files-from -", "can be read only once")]
    public async Task A_wrong_command_line_is_a_usage_error(string flags, string cause)
    {
        CliRun run = await node.RunAsync("ana", $"enqueue -i 1{flags.Replace("~", _folder, StringComparison.Ordinal)}");
        Assert.Equal(2, run.Code);
        Assert.Contains(cause, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_name_that_ends_with_a_carriage_return_keeps_it()
    {
        Needs.Linux();
        await File.WriteAllTextAsync($"{_folder}/Icon\r", $"{_folder}/Icon\r");
        Save("~/Icon\r\n");
        Assert.Equal(SumsOf($"{_folder}/Icon\r"), (await SendAsync("--wait")).Output);
    }

    [Fact]
    public async Task Listed_folders_are_read_after_the_arguments_and_each_file_is_sent_once()
    {
        Save("~\n~/0\n~/1\n");
        CliRun run = await SendAsync($"{_folder}/3 --exclude 1 --wait");
        Assert.Equal(SumsOf($"{_folder}/3", $"{_folder}/0", $"{_folder}/2"), run.Output);
    }

    [Fact]
    public async Task A_listed_file_in_an_excluded_folder_is_left_out()
    {
        Directory.CreateDirectory($"{_folder}/.git/refs");
        await File.WriteAllTextAsync($"{_folder}/.git/refs/main", "");
        Save("~/.git/refs/main\n~/0\n");
        Assert.Equal(new CliRun(0, SumsOf($"{_folder}/0"), "", null), await SendAsync("--exclude .git --wait"));
    }

    [Fact]
    public async Task A_saved_list_supersedes_its_earlier_version_unless_they_have_no_name_in_common()
    {
        foreach (string text in (string[])["~/0\n~/1\n", "~/1\n", "~/2\n~/3\n"])
        {
            Save(text);
            Assert.DoesNotContain("xargs", (await SendAsync("")).Errors, StringComparison.Ordinal);
        }

        Assert.Equal(
            SumsOf($"{_folder}/1", $"{_folder}/2", $"{_folder}/3"), (await node.RunAsync("ana", $"results -b {_batch}")).Output);
    }

    /// <summary>The content of each file is its path.</summary>
    private static string SumsOf(params string[] paths) => string.Concat(paths.Select(path =>
    {
        string name = path.Replace("\n", @"\n", StringComparison.Ordinal).Replace("\r", @"\r", StringComparison.Ordinal);
        return $"{(name == path ? "" : @"\")}{Convert.ToHexStringLower(SHA512.HashData(Encoding.UTF8.GetBytes(path)))}  {name}\n";
    }));

    private void Save(string text, string encoding = "utf-8") =>
        File.WriteAllBytes(List, Encoding.GetEncoding(encoding).GetBytes(text.Replace("~", _folder, StringComparison.Ordinal)));

    private Task<CliRun> SendAsync(string flags) =>
        node.RunAsync("ana", $"enqueue --files-from {List} -i 1 -b {_batch} {flags}".TrimEnd());
}
