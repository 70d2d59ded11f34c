using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;

namespace JobNode.Jobs;

/// <summary>A point of a job's proof. A job's points form a linked list, newest first.</summary>
/// <param name="Job">The job ID.</param>
/// <param name="Position">The number of iterations up to this point.</param>
/// <param name="Previous">The position of the preceding point, or 0 for the first.</param>
/// <param name="Digest">The chain state at this position.</param>
/// <param name="Count">The number of points up to and including this one.</param>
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

/// <summary>
/// The points that are kept for jobs that request a proof. Anyone can verify the pieces between them in parallel.
/// </summary>
internal sealed class Proofs
{
    public Table<ProofPoint> Points { get; } = new();

    /// <summary>Mixes the position into the upper half of the ID. The lower half is random, so jobs do not collide.</summary>
    public static UInt128 KeyOf(UInt128 job, ulong position) => job ^ ((UInt128)position << 64);

    /// <summary>
    /// Records a job's current position. After a recall, first drops the points at or beyond it. Also drops the previous point if
    /// it is too close to its own predecessor, which keeps the pieces of a long chain similar in length.
    /// </summary>
    /// <param name="job">The job, with its updated progress.</param>
    /// <param name="previous">The position of its latest point, or 0 for a new job.</param>
    public void Add(in JobRecord job, ulong previous)
    {
        while (previous >= job.Done)
        {
            previous = Drop(job.Id, previous);
        }

        bool isTooClose = previous > 1 && previous - Find(job.Id, previous).Previous < job.Done / (ulong)job.MaxProofPoints;
        if (isTooClose)
        {
            previous = Drop(job.Id, previous);
        }

        int count = previous == 0 ? 1 : Find(job.Id, previous).Count + 1;
        Points.Add(new ProofPoint(job.Id, job.Done, previous, job.Digest, count));
        if (count > job.MaxProofPoints)
        {
            Downsample(job);
        }
    }

    /// <summary>Gives a new job the points of the one that it continues.</summary>
    public void Inherit(UInt128 job, List<ProofPoint> points)
    {
        foreach (ProofPoint point in points)
        {
            Points.Add(point with { Job = job });
        }
    }

    /// <summary>Returns a job's points in ascending order of position.</summary>
    public List<ProofPoint> Read(in JobRecord job)
    {
        var points = new List<ProofPoint>();
        ulong position = job.HasProof ? job.Done : 0;
        while (position > 0)
        {
            ProofPoint point = Find(job.Id, position);
            points.Add(point);
            position = point.Previous;
        }

        points.Reverse();
        return points;
    }

    public void Remove(in JobRecord job)
    {
        ulong position = job.Done;
        while (position > 0)
        {
            position = Drop(job.Id, position);
        }
    }

    private ProofPoint Find(UInt128 job, ulong position) => Points[Points.Find(KeyOf(job, position))];

    /// <summary>Removes a point and returns the position of its predecessor.</summary>
    private ulong Drop(UInt128 job, ulong position)
    {
        int slot = Points.Find(KeyOf(job, position));
        ulong previous = Points[slot].Previous;
        Points.Remove(slot);
        return previous;
    }

    /// <summary>Drops every other point, always keeping the last and the first, which ties the proof to the input.</summary>
    private void Downsample(in JobRecord job)
    {
        List<ProofPoint> points = Read(job);
        ulong previous = 0;
        int count = 0;
        for (int i = 0; i < points.Count; i++)
        {
            int slot = Points.Find(KeyOf(job.Id, points[i].Position));
            bool isKept = i == 0 || (points.Count - 1 - i) % 2 == 0;
            if (isKept)
            {
                count++;
                Points.Replace(slot, points[i] with { Previous = previous, Count = count });
                previous = points[i].Position;
            }
            else
            {
                Points.Remove(slot);
            }
        }
    }
}
