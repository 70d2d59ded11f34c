using System.Text.RegularExpressions;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

[SystemTest("dash", "zsh")]
public sealed partial class PasteTests
{
    /// <summary>Interactive zsh, for example, does not recognize comments, and rejects an unquoted question mark.</summary>
    [Fact]
    public async Task Commands_mean_the_same_in_every_shell()
    {
        using var directory = TempPath.CreateDirectory();
        IEnumerable<string> pages = new[] { ".", "docs", "clients" }
            .SelectMany(part => Directory.GetFiles(Repository.PathOf(part), "*.md"));
        foreach (string page in pages)
        {
            foreach (Match block in Blocks().Matches(await File.ReadAllTextAsync(page)))
            {
                await File.WriteAllTextAsync(
                    Path.Combine(directory.FullName, $"{Path.GetFileName(page)}:{block.Index}"), block.Groups["code"].Value);
            }
        }

        // Every external command is replaced by a stub that records its arguments. Shell builtins cannot be stubbed.
        string output = await Shell.RunAsync($$"""
            cd {{directory.FullName}}
            mkdir -p commands data .aws/jobnode-eu-central-1
            touch data/file .aws/jobnode-eu-central-1/env
            # Run background commands in the foreground, or they might be killed before recording anything.
            sed -i "s|/var/lib/jobnode/|$PWD/data/|; s| &\$||" *:*
            install /dev/stdin note <<<$'#!/bin/sh\necho "$(printf "<%s> " "${0##*/}" "$@")" >>"$NOTES"'
            for name in $(grep -ohE '[a-z][a-z0-9-]+' *:* | sort -u); do ln -s ../note "commands/$name"; done
            play() {
                mkdir "$1"
                : >"$1.notes"
                env -i -C "$1" HOME="$PWD" NOTES="$PWD/$1.notes" PATH="$PWD/commands" RELEASE=example \
                    "$(command -v "$1")" "${@:2}" 2>/dev/null || true
                sort "$1.notes"
                rm -r "$1"
            }
            grep -n " #" *:* || true
            for block in *:*; do
                play bash --norc <"$block" >expected
                for shell in "dash -i" "zsh -f -i"; do
                    play $shell <"$block" | diff expected - >difference ||
                        { echo "$block in $shell:"; cat difference; }
                done
            done
            """);
        Assert.Equal("", output);
    }

    /// <summary>Fenced sh blocks, and indented code blocks.</summary>
    [GeneratedRegex(
        @"^ *```sh\n(?<code>(.*\n)*?) *```|(?<=^\n)(?<code>( {4}[ -~]+\n)+)",
        RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Blocks();
}
