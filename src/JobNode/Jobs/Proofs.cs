using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>A digest of a chain at one position. The points of a job form a list that begins with the newest.</summary>
/// <param name="Job">The id of the job.</param>
/// <param name="Position">Number of iterations.</param>
/// <param name="Previous">The position of the point before this one; 0 for none.</param>
/// <param name="Digest">The result of so many iterations.</param>
/// <param name="Count">The number of the job's points up to this one.</param>
internal readonly record struct ProofPoint(UInt128 Job, ulong Position, ulong Previous, Digest512 Digest, int Count) : ITableItem
{
    UInt128 ITableItem.Key => Proofs.KeyOf(Job, Position);

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.ProofPoint)
        .Add(Job)
        .Add(Position)
        .Add(Previous)
        .AddBytes(Digest)
        .Add((ulong)Count)
        .Finish();
}

/// <summary>The checkpoints that are kept of jobs with a proof, so that anyone can check the pieces between them side by
/// side.</summary>
internal sealed class Proofs
{
    public Table<ProofPoint> Points { get; } = new();

    /// <summary>The lower half of an id is random, so these keys differ, too.</summary>
    public static UInt128 KeyOf(UInt128 job, ulong position) => job ^ ((UInt128)position << 64);

    /// <summary>
    /// Adds the point that a job has reached. If it was set back, the points from there on are dropped first. In a long chain,
    /// the last point is dropped if it is close to the one before it, so that all pieces have a similar length.
    /// </summary>
    /// <param name="job">The job with its new progress.</param>
    /// <param name="previous">The position of its last point; 0 for a new job.</param>
    public void Add(in JobRecord job, ulong previous)
    {
        while (previous >= job.Done)
        {
            previous = Drop(job.Id, previous);
        }

        if (previous > 1 && previous - Find(job.Id, previous).Previous < job.Done / (ulong)job.MaxProofPoints)
        {
            previous = Drop(job.Id, previous);
        }

        int count = 1 + (previous == 0 ? 0 : Find(job.Id, previous).Count);
        Points.Add(new ProofPoint(job.Id, job.Done, previous, job.Digest, count));
        if (count > job.MaxProofPoints)
        {
            Downsample(job);
        }
    }

    /// <summary>The points of a job, from its data to where it is now.</summary>
    public List<ProofPoint> Read(in JobRecord job)
    {
        var points = new List<ProofPoint>();
        for (ulong position = job.HasProof ? job.Done : 0; position > 0; position = points[^1].Previous)
        {
            points.Add(Find(job.Id, position));
        }

        points.Reverse();
        return points;
    }

    public void Remove(in JobRecord job)
    {
        for (ulong position = job.Done; position > 0;)
        {
            position = Drop(job.Id, position);
        }
    }

    private ProofPoint Find(UInt128 job, ulong position) => Points[Points.Find(KeyOf(job, position))];

    /// <summary>Returns the position of the point before it.</summary>
    private ulong Drop(UInt128 job, ulong position)
    {
        int slot = Points.Find(KeyOf(job, position));
        ulong previous = Points[slot].Previous;
        Points.Remove(slot);
        return previous;
    }

    /// <summary>Keeps the first point, which proves the data, and the last one.</summary>
    private void Downsample(in JobRecord job)
    {
        List<ProofPoint> points = Read(job);
        ulong previous = 0;
        int count = 0;
        for (int i = 0; i < points.Count; i++)
        {
            int slot = Points.Find(KeyOf(job.Id, points[i].Position));
            if (i == 0 || (points.Count - 1 - i) % 2 == 0)
            {
                Points.Replace(slot, points[i] with { Previous = previous, Count = ++count });
                previous = points[i].Position;
            }
            else
            {
                Points.Remove(slot);
            }
        }
    }
}
