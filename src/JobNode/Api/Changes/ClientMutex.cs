namespace JobNode.Api.Changes;

/// <summary>A FIFO mutex for each client, so that a client's requests wait only for its own.</summary>
internal sealed class ClientMutex
{
    /// <summary>The clients that hold or await their mutex. The table is also the lock for itself and the counts.</summary>
    private readonly Dictionary<string, (SemaphoreSlim Mutex, int Users)> _byClient = [];

    /// <summary>Takes its place in the queue before it returns. Dispose the result to release the mutex.</summary>
    public async Task<IDisposable> EnterAsync(string client, CancellationToken token)
    {
        SemaphoreSlim mutex = AddUsers(client, 1);
        try
        {
            await mutex.WaitAsync(token);
        }
        catch (OperationCanceledException)
        {
            AddUsers(client, -1);
            throw;
        }

        return new Holder(this, client);
    }

    private SemaphoreSlim AddUsers(string client, int count)
    {
        lock (_byClient)
        {
            if (!_byClient.Remove(client, out (SemaphoreSlim Mutex, int Users) entry))
            {
                entry = (new SemaphoreSlim(1), 0);
            }

            (SemaphoreSlim mutex, int users) = entry;
            if (users + count > 0)
            {
                _byClient.Add(client, (mutex, users + count));
            }

            return mutex;
        }
    }

    private sealed class Holder(ClientMutex owner, string client) : IDisposable
    {
        public void Dispose() => owner.AddUsers(client, -1).Release();
    }
}
