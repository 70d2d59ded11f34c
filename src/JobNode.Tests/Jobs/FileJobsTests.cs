using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Tests.Jobs;

public sealed class FileJobsTests
{
    [Fact]
    public void One_command_for_many_files_does_what_one_for_each_does()
    {
        var codes = new HashSet<Code>();
        for (int seed = 0; seed < 60; seed++)
        {
            var commands = new RandomCommands(seed);
            int maxJobs = seed % 3 == 0 ? 10 : 1_000;
            (JobStateMachine together, JobStateMachine apart) = (new(maxJobs), new(maxJobs));
            for (int step = 0; step < 300; step++)
            {
                (long timeMs, Command command) = (commands.NextTimeMs(), commands.Next());
                IEnumerable<Command> parts = command.EnqueueFiles is null ? [command] : Split(command.EnqueueFiles);
                ApplyResult one = together.Apply(new Entry { TimeMs = timeMs, Commands = { command } });
                ApplyResult many = apart.Apply(new Entry { TimeMs = timeMs, Commands = { parts } });

                Assert.Equal(apart.Tables.Checksum, together.Tables.Checksum);
                Assert.Equal(many.Events, one.Events);
                if (command.EnqueueFiles is { } files)
                {
                    Assert.Equal(many.Outcomes, one.Outcomes[0].Files.Select((outcome, i) =>
                        outcome.HasRowResult ? new Outcome { Result = files.RowAt(i).Result.ToBytes() } : outcome));
                    codes.UnionWith(many.Outcomes.Select(outcome => outcome.Code));
                }
            }
        }

        Assert.Superset(new HashSet<Code> { Code.Ok, Code.Duplicate, Code.RunEnded, Code.QueueFull }, codes);
    }

    [Fact]
    public void The_layout_of_a_row_never_changes()
    {
        var row = new JobRow
        {
            Id = new UInt128(2, 1),
            Key = new UInt128(4, 3),
            Digest = Digest512.From([5, .. new byte[63]]),
            Result = Digest512.From([.. new byte[63], 6]),
        };
        byte[] expected = new byte[160];
        (expected[0], expected[8], expected[16], expected[24], expected[32], expected[159]) = (1, 2, 3, 4, 5, 6);
        Assert.Equal(expected, JobRow.ToBytes([row]));
    }

    [Fact]
    public void Each_file_counts_towards_the_size_of_an_entry()
    {
        var file = new Job { Digest = RandomCommands.Digest(1) };
        Assert.Equal(3, Command.WeightOf([new() { EnqueueFiles = RandomCommands.FileJobsOf(file, file) }, new()]));
    }

    private static IEnumerable<Command> Split(FileJobs files) => files.Names.Select((name, i) =>
    {
        var job = new Job(files.Settings) { Name = name };
        files.RowAt(i).CopyTo(job);
        return LogProtocol.ToEnqueue(job);
    });
}
