using System.CommandLine;
using System.Text.RegularExpressions;
using JobNode.Cli;
using JobNode.Tests.Raft.DotNextFaults;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>
/// Everything that the docs mention exists. Of the changelog, only the links are checked, because it also mentions
/// what was removed.
/// </summary>
public sealed partial class DocumentTests
{
    private const string Workarounds = "src/JobNode/Raft/DotNext/README.md";

    private static readonly Dictionary<string, string> Pages = Directory
        .GetFiles(Repository.PathOf("."), "*.md")
        .Concat(Directory.GetFiles(Repository.PathOf("docs"), "*.md"))
        .Concat(Directory.GetFiles(Repository.PathOf("clients"), "*.md"))
        .Concat(Directory.GetFiles(Repository.PathOf("deploy"), "*.md"))
        .Concat(Directory.GetFiles(Repository.PathOf("src/JobNode"), "README.md", SearchOption.AllDirectories))
        .Concat(Directory.GetFiles(Repository.PathOf("src/JobNode.Client"), "README.md", SearchOption.AllDirectories))
        .Where(path => !path.EndsWith("CHANGELOG.md", StringComparison.Ordinal))
        .ToDictionary(Path.GetFullPath, File.ReadAllText);

    /// <summary>The sections that released programs, scripts and alerts name. They must stay even if a message changes.</summary>
    private static readonly string[] SectionsOfOldMessages =
    [
        "docs/ec2.md#updating",
        "docs/growing.md#tls-and-tokens",
        "docs/kubernetes.md#upgrading-and-scaling",
        "docs/locks.md#on-a-cluster",
        "docs/machines.md#the-machines-record",
        "docs/machines.md#without-invitations",
        "docs/recovery.md#a-log-has-forked",
        "docs/recovery.md#data-is-corrupt",
        "docs/recovery.md#data-was-set-aside",
        "docs/recovery.md#files-were-deleted",
        "docs/recovery.md#most-voters-are-lost",
        "docs/recovery.md#two-clusters",
        "docs/recovery.md#voters-have-diverged",
        "docs/security.md#replacing-the-ca",
        "docs/security.md#your-own-ca-and-files",
        "docs/sizing.md#disk",
        "docs/sizing.md#large-clusters",
        "docs/troubleshooting.md#no-leader",
        "docs/troubleshooting.md#the-disk-is-full",
        "docs/upgrading.md#downgrading",
        "docs/upgrading.md#old-ec2-stacks-and-helm-releases",
    ];

    private static readonly RootCommand Program = CommandTree.Build((_, _) => Task.FromResult(0));

    [Fact]
    public void Every_message_names_its_page_through_the_function_that_knows_where_the_manual_is()
    {
        string[] lines =
        [
            .. Directory.GetFiles(Repository.PathOf("src/JobNode"), "*.cs", SearchOption.AllDirectories)
                .Where(path => !path.Contains("/obj/"))
                .SelectMany(File.ReadLines)
                .Where(line => line.Contains("docs/") && !line.TrimStart().StartsWith("//", StringComparison.Ordinal)),
        ];
        Assert.NotEmpty(lines);
        Assert.All(lines, line => Assert.DoesNotContain("docs/", line.Replace("Manual.Link(\"docs/", "")));
    }

    [Fact]
    public void Links_lead_to_a_file_and_a_heading()
    {
        IEnumerable<string> broken = Pages.Keys.Append(Repository.PathOf("CHANGELOG.md"))
            .SelectMany(path => Links().Matches(File.ReadAllText(path))
                .Select(match => match.Groups["target"].Value)
                .Where(link => !Resolves(path, link))
                .Select(link => $"{path}: {link}"));

        string report = string.Join('\n', broken);
        Assert.True(report.Length == 0, report);
    }

    [Fact]
    public void Sections_that_messages_name_exist()
    {
        string[] named = [.. Directory.GetFiles(Repository.PathOf("src/JobNode"), "*.cs", SearchOption.AllDirectories)
            .SelectMany(path => Sections().Matches(File.ReadAllText(path)))
            .Select(match => match.Value)];
        Assert.NotEmpty(named);
        Assert.All(
            named.Concat(SectionsOfOldMessages).Select(section => section.Split('#')),
            parts => Assert.Contains(parts[1], AnchorsOf(Pages[Repository.PathOf(parts[0])])));
    }

    [Fact]
    public void Command_lines_parse()
    {
        string[] lines = [.. Pages.Values.SelectMany(CodeOf).SelectMany(code => Invocations().Matches(code))
            .Select(match => Variables().Replace(match.Groups["line"].Value.Trim(), "x"))];
        Assert.Contains("drain --leave", lines);
        Assert.All(lines, line => Assert.True(Parses(line), $"jobnode {line}"));
        Assert.False(Parses("transfer --too a"));
        Assert.False(Parses("drains"));
    }

    [Fact]
    public void Flags_exist()
    {
        HashSet<string> flags = [.. FlagsOf(Program)];
        Assert.All(
            Pages.Values.SelectMany(text => Spans().Matches(text)).Select(match => match.Groups["code"].Value)
                .Where(code => code.StartsWith("--", StringComparison.Ordinal)),
            flag => Assert.Contains(flag.Split(' ', '=')[0], flags));
    }

    [Fact]
    public void Every_problem_is_in_the_tables_of_the_http_api()
    {
        string http = Pages[Repository.PathOf("docs/http.md")];
        Assert.Equal(
            ProblemTypes.Returned.Order(), MentionedProblems().Matches(http).Select(match => match.Value).Distinct().Order());
    }

    [Fact]
    public void Licenses_of_all_packages_are_listed()
    {
        string thirdParty = Pages[Repository.PathOf("THIRD-PARTY.md")];
        string packages = File.ReadAllText(Repository.PathOf("Directory.Packages.props"));
        Assert.All(
            Packages().Matches(packages).Select(match => match.Groups["name"].Value),
            name => Assert.Matches($@"(?<![\w.]){Regex.Escape(name)}(?![\w.]*\w)", thirdParty));
    }

    [Fact]
    public void The_workarounds_for_DotNext_match_the_tests_of_its_faults()
    {
        IEnumerable<string> rows = File.ReadLines(Repository.PathOf(Workarounds))
            .SkipWhile(line => !line.StartsWith("| What DotNext does |", StringComparison.Ordinal))
            .Skip(2)
            .TakeWhile(line => line.Length > 0)
            .Select(row => row.Split('|')[1].Trim().Replace(' ', '_').Replace('-', '_'));
        IEnumerable<string> tests = typeof(BareCluster).Assembly.GetExportedTypes()
            .Where(type => type.Namespace == typeof(BareCluster).Namespace)
            .SelectMany(type => type.GetMethods())
            .Where(method => method.IsDefined(typeof(FactAttribute), inherit: false))
            .Select(method => method.Name);

        Assert.Equal(tests.Order(), rows.Order());
    }

    private static bool Resolves(string page, string link)
    {
        string[] parts = link.Split('#');
        string target = parts[0].Length == 0 ? page : Path.GetFullPath(parts[0], Path.GetDirectoryName(page)!);
        return Path.Exists(target) && (parts.Length == 1 || AnchorsOf(File.ReadAllText(target)).Contains(parts[1]));
    }

    /// <summary>Also accepts a bare command without its required arguments.</summary>
    private static bool Parses(string line)
    {
        ParseResult parsed = Program.Parse(line);
        return parsed.CommandResult.Command != Program
            && (parsed.Errors.Count == 0
                || (parsed.UnmatchedTokens.Count == 0 && line.All(c => c is ' ' or (>= 'a' and <= 'z'))));
    }

    private static IEnumerable<string> FlagsOf(Command command) =>
        command.Options.Select(option => option.Name).Concat(command.Subcommands.SelectMany(FlagsOf));

    /// <summary>Derives anchors from headings the way GitHub does, and adds the explicit ones.</summary>
    private static IEnumerable<string> AnchorsOf(string text) => Headings().Matches(text)
        .Select(match => NotInAnchors().Replace(match.Groups["text"].Value.ToLowerInvariant(), "").Replace(' ', '-'))
        .Concat(ExplicitAnchors().Matches(text).Select(match => match.Groups["id"].Value));

    /// <summary>The lines of code blocks, and inline code spans.</summary>
    private static IEnumerable<string> CodeOf(string text) => text.Replace("\\\n", "").Split("```").Index()
        .SelectMany(part => part.Index % 2 == 1
            ? part.Item.Split('\n')
            : Spans().Matches(part.Item).Select(match => match.Groups["code"].Value));

    [GeneratedRegex(@"\]\((?!https?:)(?<target>[^)\s]+)\)", RegexOptions.ExplicitCapture)]
    private static partial Regex Links();

    [GeneratedRegex("^#+ (?<text>.+)$", RegexOptions.ExplicitCapture | RegexOptions.Multiline)]
    private static partial Regex Headings();

    [GeneratedRegex("<a id=\"(?<id>[^\"]+)\">", RegexOptions.ExplicitCapture)]
    private static partial Regex ExplicitAnchors();

    [GeneratedRegex(@"docs/[\w-]+\.md#[\w-]+")]
    private static partial Regex Sections();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NotInAnchors();

    /// <summary>Code in backticks, or indented by four spaces.</summary>
    [GeneratedRegex("`(?<code>[^`\n]+)`|^ {4}(?<code>.+)$", RegexOptions.ExplicitCapture | RegexOptions.Multiline)]
    private static partial Regex Spans();

    /// <summary>Excludes comments, file names, the user name after sudo -u, and the advice in a status.</summary>
    [GeneratedRegex(
        @"(?<!#.*|-u |Restart |[\w./-])jobnode (?<line>[a-z](\$\([\w .+%]+\)|[^;|&)#>])*)", RegexOptions.ExplicitCapture)]
    private static partial Regex Invocations();

    [GeneratedRegex(@"\$\w+|\$\(.*?\)")]
    private static partial Regex Variables();

    [GeneratedRegex("/problems/[a-z-]+")]
    private static partial Regex MentionedProblems();

    [GeneratedRegex("PackageVersion Include=\"(?<name>[^\"]+)\"", RegexOptions.ExplicitCapture)]
    private static partial Regex Packages();
}
