using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests per-user installation with <c>install.sh</c>. A small script stands in for the binary.</summary>
[SystemTest("busybox", "python3")]
public sealed class InstallerTests
{
    /// <summary>Sets up a fake release, and a PATH with only BusyBox and the install directory.</summary>
    private const string Machine = """
        folder=$(mktemp -d)
        trap 'kill $(jobs -p) 2>/dev/null || true; rm -r "$folder"' EXIT
        mkdir -p "$folder"/{release/usr/bin,tools,home/.local/bin}
        program() { install /dev/stdin "$folder/$1" <<<"$2"; }
        release() {
            program release/usr/bin/jobnode "$1"
            (
                cd "$folder/release"
                tar -czf jobnode-linux-x64.tar.gz usr/bin/jobnode
                cp jobnode-linux-x64.tar.gz jobnode-linux-arm64.tar.gz
                tar -czf jobnode-osx-arm64.tar.gz -C usr/bin jobnode
                sha256sum *.gz >SHA256SUMS
            )
        }
        busybox=$(command -v busybox)
        for applet in $(busybox --list); do ln -s "$busybox" "$folder/tools/$applet"; done
        rm -f "$folder"/tools/{id,dpkg}
        program tools/id $'#!/bin/sh\necho 1000'
        path=$folder/home/.local/bin:$folder/tools
        installer() { env -i HOME="$folder/home" PATH="$path" sh -s -- "$@" <deploy/install.sh 2>&1 || echo "ended with $?"; }
        release $'#!/bin/sh\necho "new $1"'

        """;

    [Fact]
    public async Task The_installer_needs_only_BusyBox()
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            python3 -u -m http.server --bind 127.0.0.1 --directory "$folder/release" 0 >"$folder/server" 2>&1 &
            until port=$(grep -oP '(?<=port )\d+' "$folder/server"); do sleep 0.1; done
            installer "127.0.0.1:$port"
            "$folder/home/.local/bin/jobnode" works
            """);
        Assert.EndsWith("Start a node with: jobnode serve\nnew works\n", output);
    }

    [Fact]
    public async Task A_Mac_gets_its_own_archive_although_it_has_no_sha256sum()
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            rm "$folder"/release/jobnode-linux-* "$folder/tools/sha256sum"
            program tools/uname $'#!/bin/sh\necho Darwin arm64'
            program tools/shasum $'#!/bin/sh\n[ "$*" = "-a 256" ] && busybox sha256sum'
            ln -sf "$busybox" "$folder/tools/busybox"
            installer "$folder/release"
            "$folder/home/.local/bin/jobnode" works
            """);
        Assert.EndsWith("Start a node with: jobnode serve\nnew works\n", output);
    }

    [Theory]
    [InlineData("echo >>\"$folder/release/jobnode-linux-x64.tar.gz\"", "the checksum of jobnode-linux-x64.tar.gz is wrong")]
    [InlineData("release '#!/lib/ld-of-another-libc'", "jobnode does not run on this machine")]
    [InlineData("rm -r \"$folder/home\"; touch \"$folder/home\"", "cannot write to")]
    [InlineData("program tools/uname $'#!/bin/sh\\necho MINGW64_NT-10.0 x86_64'", "on Windows, unpack")]
    [InlineData("program tools/uname $'#!/bin/sh\\necho FreeBSD amd64'", "there is no binary for FreeBSD amd64")]
    public async Task A_failed_check_installs_nothing(string fault, string reason)
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            program tools/uname $'#!/bin/sh\necho Linux x86_64'
            {fault}
            installer "$folder/release"
            find "$folder/home" -name '*jobnode*'
            """);
        Assert.Contains($"install: {reason}", output);
        Assert.EndsWith("\nended with 1\n", output);
        Assert.DoesNotContain("serve", output);
    }

    [Fact]
    public async Task A_truncated_installer_does_nothing()
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            for part in $(seq 500 500 "$(stat -c %s deploy/install.sh)"); do
                head -c "$part" deploy/install.sh |
                    env -i HOME="$folder/home" PATH="$path" sh -s "$folder/release" 2>/dev/null || true
            done
            find "$folder/home" -name '*jobnode*'
            """);
        Assert.Equal("", output);
    }

    [Fact]
    public async Task The_installer_reports_a_copy_that_shadows_it_on_the_PATH()
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            program tools/jobnode $'#!/bin/sh\necho old'
            path=$folder/tools:$folder/home/.local/bin
            installer "$folder/release" | sed "s|$folder||g"
            """);
        Assert.Contains("another copy, /tools/jobnode.", output);
        Assert.Contains("Start a node with: /home/.local/bin/jobnode serve\n", output);
    }

    [Fact]
    public async Task Uninstalling_only_claims_what_it_has_done()
    {
        string output = await Shell.RunAsync($"""
            {Machine}
            installer --uninstall
            program tools/jobnode $'#!/bin/sh\necho old'
            installer --uninstall | sed "s|$folder||g"
            installer "$folder/release" >/dev/null
            installer --uninstall | sed "s|$folder||g"
            find "$folder/home" -name '*jobnode*'
            """);
        string[] lines = output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal("jobnode is not installed.", lines[0]);
        Assert.StartsWith("install: nothing was removed. To remove /tools/jobnode, ", lines[1]);
        Assert.Equal(
            [
                "ended with 1",
                "jobnode has been removed. Its data directory has been kept.",
                "Another copy is still there: /tools/jobnode",
            ],
            lines[2..]);
    }
}
