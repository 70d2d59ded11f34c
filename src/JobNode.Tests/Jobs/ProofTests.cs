using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs;

public sealed class ProofTests
{
    private const ulong Iterations = 100_000_000_000;

    private readonly JobStateMachine _machine = new();

    [Fact]
    public void A_proof_has_the_first_digest_the_checkpoints_and_the_result()
    {
        Enqueue();
        SetProgress(Iterations / 4);
        SetProgress(Iterations / 2);
        Assert.Equal([1UL, Iterations / 4, Iterations / 2], Positions());
        _machine.Apply(new Command { Complete = new() { Id = Number(1), Digest = Digest(5) } }, 9);
        Assert.Equal([1UL, Iterations / 4, Iterations / 2, Iterations], Positions());
        Assert.Equal(
            [Digest(1), DigestAt(Iterations / 4), DigestAt(Iterations / 2), Digest(5)],
            Points().Select(point => point.Digest.ToBytes()));
    }

    [Fact]
    public void A_recall_removes_later_points_from_the_proof()
    {
        Enqueue();
        SetProgress(10);
        SetProgress(20);
        SetProgress(30);
        _machine.Apply(new Command { Recall = new() { Id = Number(1), Digest = Digest(77), Done = 20 } }, 9);
        Assert.Equal([1UL, 10, 20], Positions());
        Assert.Equal(Digest(77), Points()[^1].Digest.ToBytes());
    }

    [Fact]
    public void A_proof_has_at_most_1024_points_with_pieces_of_similar_length()
    {
        Enqueue();
        for (ulong done = 2; done <= 10_000; done++)
        {
            SetProgress(done);
            Assert.InRange(_machine.Tables.Jobs.Proofs.Points.Count, 2, Limits.MaxProofPoints);
        }

        ulong[] positions = Positions();
        Assert.InRange(positions.Length, Limits.MaxProofPoints / 2, Limits.MaxProofPoints);
        Assert.Equal((1UL, 10_000UL), (positions[0], positions[^1]));
        Assert.True(positions.Zip(positions.Skip(1), (one, next) => next - one).Max() <= 10_000 / 100);
    }

    [Fact]
    public void A_proof_is_evicted_with_its_job()
    {
        Enqueue();
        SetProgress(10);
        _machine.Apply(new Command { Cancel = Number(1) }, 9);
        _machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = 10, Max = 1 } }, 10);
        Assert.Equal((0, 0L), (_machine.Tables.Jobs.Proofs.Points.Count, _machine.Tables.Jobs.Weight));
    }

    [Fact]
    public void Proof_points_count_against_the_job_limits()
    {
        var machine = new JobStateMachine(maxJobs: 3_000);
        int accepted = 0;
        while (machine.Apply(CommandFor(accepted + 1), 9).Code == Code.Ok)
        {
            accepted++;
        }

        Assert.Equal(3_000 / (1 + Limits.MaxProofPoints), accepted);
        Assert.Equal(Code.ClientFull, machine.Apply(CommandFor(9, clientJobsMax: 1_000), 9).Code);
    }

    private static Google.Protobuf.ByteString DigestAt(ulong position) => Digest((int)(position % 1_000_007));

    private static Command CommandFor(int id, uint clientJobsMax = 0) => new()
    {
        EnqueueWithProof = new Job
        {
            Id = Number(id),
            Digest = Digest(1),
            Iterations = Iterations,
            ClientJobsMax = clientJobsMax,
        },
    };

    private void Enqueue() => Assert.Equal(Code.Ok, _machine.Apply(CommandFor(1), 9).Code);

    private void SetProgress(ulong done) => Assert.Equal(Code.Ok, _machine.Apply(
        new Command { Checkpoint = new() { Id = Number(1), Digest = DigestAt(done), Done = done } }, 9).Code);

    private List<ProofPoint> Points() => _machine.Tables.Jobs.Proofs.Read(_machine.Tables.Jobs.Find(new JobId(1))!.Value);

    private ulong[] Positions() => [.. Points().Select(point => point.Position)];
}
