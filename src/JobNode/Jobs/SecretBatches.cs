using JobNode.Jobs.Batches;

namespace JobNode.Jobs;

/// <summary>
/// The batches of secret jobs, whose digests open a time lock. No pull takes such a job, cancelling it erases it even once it is
/// completed, and backups leave it out. A batch has only secret jobs or none, so it can be left out whole.
/// </summary>
/// <remarks>Its name is a hash of the key with which the API shows the results. The state has nothing else of that key.</remarks>
internal sealed class SecretBatches(BatchStore batches)
{
    private readonly HashSet<UInt128> _keys = [];

    public IReadOnlySet<UInt128> Keys => _keys;

    public bool Contains(UInt128 batch) => _keys.Count > 0 && _keys.Contains(batch);

    /// <summary>Whether a job would leave its batch with only one kind of job. A secret job needs a batch.</summary>
    public bool Admits(UInt128 batch, bool isSecret)
    {
        if (Contains(batch))
        {
            return isSecret;
        }

        return !isSecret || (batch != UInt128.Zero && batches.Find(batch) is null);
    }

    /// <summary>Follows a secret job into its batch, or out of it.</summary>
    public void Update(UInt128 batch)
    {
        if (batches.Find(batch) is null)
        {
            _keys.Remove(batch);
        }
        else
        {
            _keys.Add(batch);
        }
    }
}
