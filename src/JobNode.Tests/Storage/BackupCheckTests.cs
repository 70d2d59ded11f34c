using System.Text;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Jobs;
using JobNode.Tests.Storage.Legacy;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage;

public sealed class BackupCheckTests
{
    [Theory]
    [Seeds(20, quick: 3)]
    public void A_backup_with_every_kind_of_record_is_accepted_only_whole(int seed)
    {
        var random = new Random(seed);
        byte[] backup = WithEveryKindOfRecord(seed);

        Assert.True(Check(backup, random).IsComplete);
        foreach (int length in RecordStarts(backup).Concat(Enumerable.Range(0, 300).Select(_ => random.Next(backup.Length))))
        {
            Assert.False(Check(backup[..length], random).IsComplete, $"{length} of {backup.Length} bytes");
        }
    }

    [Fact]
    public void The_backup_of_an_empty_state_is_whole() =>
        Assert.True(Check(Write(new JobStateMachine().Tables), new Random(0)).IsComplete);

    [Fact]
    public void The_backups_of_all_earlier_versions_are_accepted_only_whole()
    {
        var random = new Random(0);
        string[] samples = Directory.GetFiles(FormatSamples.PathOf(""), "*.backup");
        Assert.Contains(FormatSamples.PathOf("0.1.backup"), samples);
        foreach (string sample in samples)
        {
            byte[] backup = File.ReadAllBytes(sample);
            Assert.True(Check(backup, random).IsComplete, sample);
            foreach (int length in Enumerable.Range(1, 40).SelectMany(i => new[] { i, backup.Length - i }))
            {
                Assert.False(Check(backup[..length], random).IsComplete, $"{length} bytes of {sample}");
            }
        }
    }

    [Fact]
    public void A_newer_backup_needs_the_records_that_this_version_counts_and_may_have_more()
    {
        var random = new Random(0);
        using var old = new MemoryStream(WithEveryKindOfRecord(1));
        SnapshotHeader header = SnapshotHeader.Parser.ParseDelimitedFrom(old);
        header.NeededVersion = "99.0";
        using var newer = new MemoryStream();
        header.WriteDelimitedTo(newer);
        old.CopyTo(newer);

        BackupCheck check = Check([.. newer.ToArray(), .. "a section of another kind"u8], random);

        Assert.Equal((true, new Version(99, 0)), (check.IsComplete, check.NewerVersion));
        Assert.False(Check(newer.ToArray()[..^1], random).IsComplete);
    }

    [Fact]
    public void No_text_is_taken_for_a_backup()
    {
        var random = new Random(0);
        string text = string.Concat(Enumerable.Range(0, 200).Select(i => $"<p id=\"{i}\">\r\n  503: We are back soon.</p>\n"));
        for (int i = 0; i < 5_000; i++)
        {
            string page = text.Substring(random.Next(text.Length - 1_000), random.Next(130, 1_000));
            Assert.False(Check(Encoding.UTF8.GetBytes(page), random).IsComplete, page);
        }
    }

    /// <summary>Passes the bytes in pieces of random sizes, as a network does.</summary>
    private static BackupCheck Check(byte[] bytes, Random random)
    {
        var check = new BackupCheck();
        for (ReadOnlySpan<byte> rest = bytes; !rest.IsEmpty;)
        {
            int count = Math.Min(rest.Length, 1 + random.Next(1 << random.Next(12)));
            check.Append(rest[..count]);
            rest = rest[count..];
        }

        return check;
    }

    private static List<int> RecordStarts(byte[] backup)
    {
        using var input = new CodedInputStream(backup);
        var starts = new List<int>();
        while (!input.IsAtEnd)
        {
            starts.Add((int)input.Position);
            input.ReadBytes();
        }

        return starts;
    }

    private static byte[] WithEveryKindOfRecord(int seed)
    {
        for (int history = 0; history < 1_000; history++)
        {
            var commands = new RandomCommands((1_000 * seed) + history);
            var machine = new JobStateMachine();
            for (int step = 1; step <= 1_000; step++)
            {
                machine.Apply(commands.Next(), commands.NextTimeMs());
                if (step % 100 == 0 && Write(machine.Tables) is var backup && HasEveryKindOfRecord(backup))
                {
                    return backup;
                }
            }
        }

        throw new InvalidOperationException("No history has led to every kind of record.");
    }

    private static bool HasEveryKindOfRecord(byte[] backup)
    {
        SnapshotHeader header = JobSnapshot.ReadHeader(new MemoryStream(backup));
        uint[] counts =
        [
            header.Jobs, header.Pulls, header.Batches, header.Runs, header.Labels, header.Leases, header.ProofPoints,
            header.Tombstones,
        ];
        return !counts.Contains(0U);
    }

    private static byte[] Write(JobTables tables)
    {
        using var snapshot = new JobSnapshot(tables, isBackup: true);
        using var bytes = new MemoryStream();
        snapshot.Write(bytes);
        return bytes.ToArray();
    }
}
