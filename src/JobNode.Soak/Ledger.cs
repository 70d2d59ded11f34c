using System.Runtime.InteropServices;
using System.Security.Cryptography;
using JobNode.Client.Api;

namespace JobNode.Soak;

/// <summary>
/// Checks that each accepted job has one right result, and a cancelled job none. A result may arrive before its job's ID does.
/// </summary>
internal sealed class Ledger : IDisposable
{
    /// <summary>Guards all fields. Nothing outside this class is called under it.</summary>
    private readonly Lock _lock = new();
    private readonly IncrementalHash _sha512 = IncrementalHash.CreateHash(HashAlgorithmName.SHA512);

    /// <summary>By the fingerprint of the result.</summary>
    private readonly Dictionary<long, Facts> _jobs = [];

    /// <summary>The results that match no job so far, by their fingerprint.</summary>
    private readonly Dictionary<long, PulledJob> _unmatched = [];

    /// <summary>The requests of which some jobs got no ID. Few of those exist, so their results are computed on demand.</summary>
    private readonly Stack<JobRange> _inDoubt = [];

    [Flags]
    private enum Facts
    {
        None = 0,
        Sent = 1,
        Owed = 2,
        Cancelled = 4,
        Delivered = 8,
    }

    public long Delivered { get; private set; }

    public void Accept(SoakJob job) => Record(job, Facts.Owed);

    public void Cancel(SoakJob job) => Record(job, Facts.Cancelled);

    /// <summary>Even a refused job may exist, if a node has sent it to two leaders.</summary>
    public void Doubt(JobRange jobs)
    {
        lock (_lock)
        {
            _inDoubt.Push(jobs);
        }
    }

    public void Deliver(PulledJob job)
    {
        long fingerprint = SoakJob.FingerprintOf(Convert.FromHexString(job.Result));
        lock (_lock)
        {
            ref Facts facts = ref CollectionsMarshal.GetValueRefOrAddDefault(_jobs, fingerprint, out bool isKnown);
            if (facts.HasFlag(Facts.Delivered))
            {
                throw new SoakException($"a job is doubled: the result of {job.Id} has been delivered before");
            }

            if (!isKnown)
            {
                _unmatched.Add(fingerprint, job);
            }

            facts |= Facts.Delivered;
            Delivered++;
        }
    }

    /// <summary>Counts the accepted jobs whose results have not arrived.</summary>
    public int CountOwed()
    {
        lock (_lock)
        {
            return _jobs.Values.Count(facts => facts.HasFlag(Facts.Owed) && !facts.HasFlag(Facts.Delivered));
        }
    }

    /// <summary>No enqueue may be in flight.</summary>
    public void Check()
    {
        lock (_lock)
        {
            while (_unmatched.Count > 0 && _inDoubt.TryPop(out JobRange range))
            {
                foreach (SoakJob job in range.Jobs())
                {
                    Record(job, Facts.Sent);
                }
            }

            if (_unmatched.Values.FirstOrDefault() is { } wrong)
            {
                throw new SoakException($"job {wrong.Id} is miscomputed: no job that was sent has the result {wrong.Result}");
            }

            int revived = _jobs.Values.Count(facts => facts.HasFlag(Facts.Cancelled | Facts.Delivered));
            SoakException.ThrowIf(revived > 0, $"{revived:N0} cancelled jobs have delivered a result");
        }
    }

    public void Dispose() => _sha512.Dispose();

    private void Record(SoakJob job, Facts fact)
    {
        lock (_lock)
        {
            long fingerprint = job.ComputeFingerprint(_sha512);
            CollectionsMarshal.GetValueRefOrAddDefault(_jobs, fingerprint, out _) |= fact;
            _unmatched.Remove(fingerprint);
        }
    }
}
