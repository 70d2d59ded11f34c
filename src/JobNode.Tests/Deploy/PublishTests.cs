namespace JobNode.Tests.Deploy;

/// <summary>Tests the build scripts in simulated environments. Nothing is compiled.</summary>
public sealed class PublishTests
{
    /// <summary>Creates a directory for stubs at the front of the PATH.</summary>
    private const string Folder = """
        folder=$(mktemp -d)
        trap 'rm -r "$folder"' EXIT
        export PATH=$folder:$PATH
        program() { install /dev/stdin "$folder/$1" <<<"#!/bin/sh"$'\n'"$2"; }

        """;

    [Fact]
    public async Task Without_an_SDK_10_building_names_the_command_that_installs_it_and_changes_nothing()
    {
        Shell run = await Shell.TryAsync($"""
            {Folder}
            program dotnet 'exit 145'
            program apt-get 'echo installing'
            bash scripts/publish.sh "$folder/jobnode"
            """);
        Assert.Equal(1, run.Code);
        Assert.StartsWith("publish: to build jobnode, install the .NET SDK 10, and run this again:", run.Output);
        Assert.Contains("dotnet-install.sh | bash -s -- --channel 10.0\n", run.Output);
        Assert.DoesNotContain("installing", run.Output);
    }

    [Fact]
    public Task Any_SDK_10_will_do() => Shell.RunAsync($"""
        {Folder}
        installed=$(dirname "$(readlink -f "$(command -v dotnet)")")
        mkdir "$folder/sdk"
        ln -s "$installed/host" "$installed/shared" "$folder/"
        ln -s "$installed/sdk/$(dotnet --version)" "$folder/sdk/10.0.100"
        cp "$installed/dotnet" "$folder/"
        "$folder/dotnet" --list-sdks | grep '^10.0.100 '
        "$folder/dotnet" --version
        """);

    [Fact]
    public async Task Long_running_scripts_show_progress()
    {
        Shell run = await Shell.TryAsync($"""
            {Folder}
            : >"$folder/pauses"
            program sleep "echo >>$folder/pauses; exec /bin/sleep 0.01"
            program dotnet "[ \$1 = --version ] && exit
                until [ \$(wc -l <$folder/pauses) -gt 5 ]; do /bin/sleep 0.01; done; false"
            bash scripts/publish.sh "$folder/jobnode"
            """);
        Assert.Contains(".....", run.Output);

        run = await Shell.TryAsync($"""
            {Folder}
            program dotnet 'printf "  Passed A [1 ms]\n  Passed B [1 ms]\n  Failed C [1 ms]\n     Passed: 2\n     Failed: 1\n"'
            install -D scripts/test.sh "$folder/scripts/test.sh"
            bash "$folder/scripts/test.sh"
            """);
        Assert.StartsWith("..\n  Failed C [1 ms]\n", run.Output);
        Assert.EndsWith("\n2 passed, 1 failed, 0 skipped\n", run.Output);
    }

    [Fact]
    public async Task Skipped_tests_are_counted_and_named_with_their_reason()
    {
        Shell run = await Shell.TryAsync($"""
            {Folder}
            program dotnet 'printf "%s\n" "[xUnit.net 00:00:01.00]     A [SKIP]" "[xUnit.net 00:00:01.00]       It needs root." \
                "  Skipped A [1 ms]" "  Passed B [1 ms]" "     Passed: 1" "    Skipped: 1"'
            install -D scripts/test.sh "$folder/scripts/test.sh"
            bash "$folder/scripts/test.sh"
            """);
        Assert.Equal(0, run.Code);
        Assert.EndsWith("\n  Skipped A: It needs root.\n1 passed, 0 failed, 1 skipped\n", run.Output);
    }

    [Fact]
    public async Task An_Arm_machine_builds_for_itself()
    {
        Shell run = await Shell.TryAsync($"""
            {Folder}
            program uname 'echo Linux aarch64'
            program dotnet 'echo "dotnet $*"; [ "$1" = --version ]'
            bash scripts/publish.sh "$folder/jobnode"
            """);
        Assert.Contains("dotnet publish src/JobNode -c Release -r linux-arm64 ", run.Output);
        Assert.DoesNotContain("gcc", run.Output);
    }
}
