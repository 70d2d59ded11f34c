using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Tests the commands that hash locally. Only the native binary can have SCHED_IDLE threads.</summary>
[BinaryTest]
public sealed class ForegroundTests
{
    /// <summary>
    /// Without job control, bash makes background commands ignore SIGINT. With it, bash reports when they exit.
    /// </summary>
    private const string Prelude = """
        set -m
        jobnode=$PWD/artifacts/jobnode
        cd "$(mktemp -d)"
        trap 'rm -r "$PWD"' EXIT
        echo secret >file
        """;

    [Theory]
    [InlineData("burnin --for 1h")]
    [InlineData("lock --for 30d file --progress-file progress")]
    [InlineData("verify file --iterations 1e15 --result $(printf %0128d 0) --progress-file progress")]
    public async Task Local_commands_hash_at_normal_priority_until_they_are_interrupted(string command)
    {
        Needs.Binary();

        // Fields 14 and 41 of stat are the user time, in ticks of 10 ms, and the scheduling policy.
        string output = await Shell.RunAsync($"""
            {Prelude}
            "$jobnode" {command} >log 2>&1 &
            set +m
            until [ "$(cut -d' ' -f14 /proc/$!/stat)" -ge 100 ]; do sleep 0.1; done
            sed 's/(.*)/name/' /proc/$!/task/*/stat 2>log | cut -d' ' -f41 | sort -u
            kill -INT $!
            wait $! || echo $?
            """);
        Assert.Equal($"0\n{ExitCode.Interrupted}\n", output);
    }

    [Theory]
    [InlineData("lock --for 1s")]
    [InlineData("unlock -")]
    [InlineData("verify - --iterations 1 --result $(printf %0128d 0)")]
    [InlineData("verify file --iterations 1 --proof-file -")]
    [InlineData("verify --check - --iterations 1")]
    public async Task Local_commands_can_be_interrupted_while_they_wait_for_standard_input(string command)
    {
        Needs.Binary();

        // The pipe never reaches EOF, because the command itself holds it open for writing. Once it is empty, the command has
        // started reading.
        string output = await Shell.RunAsync($"""
            {Prelude}
            mkfifo pipe
            exec 3<>pipe
            echo >&3
            "$jobnode" {command} <&3 >log 2>&1 &
            set +m
            while read -t 0 -u 3; do sleep 0.1; done
            kill -INT $!
            wait $! || echo $?
            """);
        Assert.Equal($"{ExitCode.Interrupted}\n", output);
    }
}
