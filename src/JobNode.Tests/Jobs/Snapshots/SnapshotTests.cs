using System.Runtime.CompilerServices;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.QueueFixture;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Snapshots;

public sealed class SnapshotTests
{
    /// <summary>Covers large queues with gaps, reused slots, and jobs that are much older than the rest.</summary>
    [Theory]
    [Seeds(3, quick: 1, First = 0)]
    public void A_state_restored_anywhere_in_a_long_history_continues_exactly_like_the_original(int seed)
    {
        var random = new Random(seed);
        var original = new JobStateMachine();
        var restored = new JobStateMachine();
        int jobs = 0;
        for (int step = 1; step <= 50; step++)
        {
            foreach (Command command in NextBurst(random, step, ref jobs))
            {
                if (!original.Apply(command, step).Equals(restored.Apply(command, step)))
                {
                    Assert.Fail($"seed {seed}, step {step}: {command}");
                }
            }

            Assert.True(original.Tables.Checksum == restored.Tables.Checksum, $"seed {seed}, step {step}");
            if (random.Next(6) == 0)
            {
                restored.Tables = JobSnapshot.Read(new MemoryStream(Write(new JobSnapshot(restored.Tables))));
                Assert.True(
                    ListAll(original.Tables).Select(job => job with { KeySlot = 0 }).SequenceEqual(
                        ListAll(restored.Tables).Select(job => job with { KeySlot = 0 })),
                    $"seed {seed}, step {step}");
            }
        }
    }

    [Fact]
    public void A_snapshot_has_the_state_of_its_start_whatever_changes_between_its_pages()
    {
        for (int seed = 0; seed < 4; seed++)
        {
            var random = new Random(seed);
            var machine = new JobStateMachine();
            int jobs = 0;
            int step = 0;
            while (step < 20)
            {
                ApplyBurst();
            }

            UInt128 expected = machine.Tables.Checksum;
            using var frozen = new JobSnapshot(machine.Tables);
            using var written = new MemoryStream();
            frozen.ReadExclusively = read =>
            {
                ApplyBurst();
                machine.Tables.Footprint.PackTo(0);
                read();
            };
            frozen.Write(written);

            Assert.Equal(expected, JobSnapshot.Read(new MemoryStream(written.ToArray())).Checksum);
            Assert.Equal(0, frozen.SavedBytes);

            void ApplyBurst()
            {
                step++;
                foreach (Command command in NextBurst(random, step, ref jobs))
                {
                    machine.Apply(command, step);
                }
            }
        }
    }

    [Fact]
    public void The_jobs_that_have_changed_are_written_first_wherever_they_are()
    {
        const int Jobs = 20_000;
        var machine = new JobStateMachine();
        Fill(machine, Jobs);
        using var frozen = new JobSnapshot(machine.Tables);
        for (int id = Jobs; id > Jobs - 4_096; id--)
        {
            machine.Apply(new Command { Cancel = Number(id) }, 6);
        }

        int pagesWithOldValues = 0;
        using var written = new MemoryStream();
        frozen.ReadExclusively = read =>
        {
            pagesWithOldValues += frozen.SavedBytes > 0 ? 1 : 0;
            read();
        };
        frozen.Write(written);

        Assert.Equal(2, pagesWithOldValues);
        Assert.Equal(Jobs, JobSnapshot.Read(new MemoryStream(written.ToArray())).Queues.Pending.Count);
    }

    [Fact]
    [SystemTest]
    public void A_corrupt_snapshot_is_rejected()
    {
        byte[] good = Write(new JobSnapshot(WithOneOfEverything()));
        for (int at = 0; at < good.Length; at++)
        {
            Assert.Throws<InvalidDataException>(() => JobSnapshot.Read(new MemoryStream(good[..at])));
            for (int bit = 0; bit < 8; bit++)
            {
                byte[] bad = [.. good];
                bad[at] ^= (byte)(1 << bit);
                try
                {
                    JobSnapshot.Read(new MemoryStream(bad));
                }
                catch (InvalidDataException)
                {
                    continue;
                }

                // A queue's First is only a lower bound, so a bit flip there is harmless.
                Assert.Equal(HeaderWithoutFirst(good), HeaderWithoutFirst(bad));
            }
        }

        static string HeaderWithoutFirst(byte[] snapshot)
        {
            SnapshotHeader head = SnapshotHeader.Parser.WithDiscardUnknownFields(true)
                .ParseDelimitedFrom(new MemoryStream(snapshot));
            head.Queues.ToList().ForEach(queue => queue.First = 0);
            return head.ToString();
        }
    }

    [Fact]
    public void Fields_that_only_a_newer_version_knows_are_skipped()
    {
        // Field 100 in each wire type: varint, 64-bit, length-delimited and 32-bit.
        byte[] unknownFields = [0xa0, 6, 1, 0xa1, 6, 1, 2, 3, 4, 5, 6, 7, 8, 0xa2, 6, 1, 65, 0xa5, 6, 1, 2, 3, 4];
        var old = new MemoryStream(Write(new JobSnapshot(WithOneOfEverything())));
        var newer = new MemoryStream();
        SnapshotHeader header = SnapshotHeader.Parser.ParseDelimitedFrom(old);
        using (var output = new CodedOutputStream(newer, leaveOpen: true))
        {
            output.WriteMessage(header);
            for (uint left = header.Jobs; left > 0; left--)
            {
                output.WriteBytes(ByteString.CopyFrom([.. Job.Parser.ParseDelimitedFrom(old).ToByteArray(), .. unknownFields]));
            }
        }

        old.CopyTo(newer);
        newer.Position = 0;
        Assert.Equal(header.Digest.ToUInt128(), JobSnapshot.Read(newer).Checksum);
    }

    /// <summary>
    /// Written by a build that limited names to 127 bytes. Contains two named jobs in batches, and an empty pull.
    /// </summary>
    [Fact]
    public void A_backup_of_an_earlier_version_is_restored_with_the_same_digest()
    {
        byte[] old = Convert.FromBase64String(
            "LwiMzY23qTQwAjgBQhDuM7av+k6XHfayfioA6gJ/SgUIgFAYAkoFCIRQGAFQAlgCagoQAaKW42XocaeYQC4ioul3yxJAH0D8ktokFpR1CXnu"
            + "bPWC8tXX0o4YM13gWrxU0FYOD1MChgxlK/CNVgJSql50IQVG82n7u86MEs/HlXsmUv6adRgBIAE4AkDoy423qTRI6MuNt6k0YCdsChABopbj"
            + "Zox3Kbpq5oROX3OXEkBSZ3aIIu5iTUj84V7FynnL1gLLf0whV6UWVWmR8i74x7XvexjR/0HFk3DvsIWGUdRKk2wRt7FExI/gTfPGo+jaGAEg"
            + "ATgCQIzNjbepNEiMzY23qTRQAWAnGQoQsnEczxyH7TAW7hvpqK7nNhCUxo23qTQcChAHnOfZQxpjo1mm2szEtvqsEgZuaWdodCAgARwKEJp1"
            + "O35kKKEBxPfO7l4BWZQSBkNhZmXMgSABpQEKEAGiluNl6HGnmEAuIqLpd8sSf3h4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4"
            + "eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4"
            + "eHh4eHh4eHh4eHgaEAec59lDGmOjWabazMS2+qwsChABopbjZox3Kbpq5oROX3OXEgZDYWZlzIEaEJp1O35kKKEBxPfO7l4BWZQ=");
        JobTables tables = JobSnapshot.Read(new MemoryStream(old));
        Assert.Equal((2, 2, 1), (tables.Jobs.Count, tables.Batches.Count, tables.Deliveries.Pulls.Empty.Count));
        Assert.Equal(old, Write(new JobSnapshot(tables)));
    }

    [Fact]
    public void The_state_digest_is_stable_because_existing_snapshots_store_it() =>
        Assert.Equal("37c57d35ed044028247f283fa5647194", WithOneOfEverything().Checksum.ToString("x32", null));

    [Fact]
    public void A_backup_with_impossible_times_is_rejected()
    {
        var machine = new JobStateMachine();
        machine.Apply(
            new Command { Enqueue = new Job { Id = Number(1), Digest = Digest(0), Iterations = 1 } }, Limits.MaxTimeMs + 1);
        byte[] backup = Write(new JobSnapshot(machine.Tables));
        Assert.Throws<InvalidDataException>(() => JobSnapshot.Read(new MemoryStream(backup)));
    }

    [Fact]
    public void A_job_takes_128_bytes_and_a_pull_48() =>
        Assert.Equal((128, 48), (Unsafe.SizeOf<JobRecord>(), Unsafe.SizeOf<PullRecord>()));

    private static JobTables WithOneOfEverything()
    {
        var machine = new JobStateMachine();
        Fill(machine, 4);
        Command[] commands =
        [
            new()
            {
                Enqueue = new Job
                {
                    Id = Number(9),
                    Digest = Digest(9),
                    Iterations = 8,
                    Priority = 9,
                    Key = Number(7),
                    Name = "a",
                    Batch = "b",
                    BatchKey = Number(5),
                },
            },
            new() { Checkpoint = new() { Id = Number(9), Digest = Digest(3), Done = 3 } },
            new() { Cancel = Number(1) },
            new() { Complete = new() { Id = Number(2), Digest = Digest(0) } },
            new() { Pull = new Pull { Key = Number(3), Top = 1 } },
            new() { Complete = new() { Id = Number(3), Digest = Digest(0) } },
            new() { Lease = new Lease { Pull = new Pull { Key = Number(4), Top = 1 }, DurationMs = 9 } },
            new() { EnqueueWithProof = new Job { Id = Number(8), Digest = Digest(8), Iterations = 8 } },
            new() { Quarantine = new Quarantine { Node = "a", Reason = "why" } },
        ];
        Assert.All(commands, command => Assert.Equal(Code.Ok, machine.Apply(command, 7).Code));
        return machine.Tables;
    }
}
