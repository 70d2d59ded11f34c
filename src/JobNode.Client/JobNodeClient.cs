using JobNode.Api;
using JobNode.Client.Consuming;
using JobNode.Client.Http;
using JobNode.Client.Sending;

namespace JobNode.Client;

/// <summary>A client for one jobnode cluster. It is thread-safe, so create one and share it.</summary>
/// <remarks>
/// If a node fails, a request is retried on another one with the same idempotency key. So every job is enqueued exactly once, and
/// no result is lost. A call that fails throws a <see cref="JobNodeException"/>.
/// </remarks>
public sealed class JobNodeClient : IDisposable
{
    private readonly Connection _connection;
    private readonly RetryingConnection _cluster;

    /// <summary>Creates a client from the CLI's variables for the node, the token and the CA.</summary>
    /// <inheritdoc cref="JobNodeClient(JobNodeClientOptions)" path="/exception"/>
    public JobNodeClient()
        : this(new JobNodeClientOptions())
    {
    }

    /// <summary>Creates a client for the given nodes. The token and the CA come from the CLI's variables.</summary>
    /// <param name="nodes">One or more nodes or load balancers, as <c>host:port</c> or URLs, separated by commas.</param>
    /// <inheritdoc cref="JobNodeClient(JobNodeClientOptions)" path="/exception"/>
    public JobNodeClient(string nodes)
        : this(new JobNodeClientOptions { Nodes = nodes ?? throw new ArgumentNullException(nameof(nodes)) })
    {
    }

    /// <summary>Creates a client. It connects with its first call.</summary>
    /// <param name="options">How to reach the cluster.</param>
    /// <exception cref="ArgumentException">An option or variable is invalid.</exception>
    /// <exception cref="IOException">The file of the token or the CA is unusable.</exception>
    public JobNodeClient(JobNodeClientOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        _connection = new Connection(new OptionsParser(Environment.GetEnvironmentVariable).Parse(options));
        _cluster = new RetryingConnection(
            _connection, options.RetryTimeout == Timeout.InfiniteTimeSpan ? null : options.RetryTimeout);
    }

    /// <summary>Enqueues a job. Its data is hashed here, so only the digest is sent.</summary>
    /// <param name="input">The data and its name.</param>
    /// <param name="iterations">How many times to apply the function. The first iteration hashes the data.</param>
    /// <param name="options">The job's other settings.</param>
    /// <param name="cancellationToken">Ends the call. The job may have been enqueued.</param>
    /// <returns>The job's ID, once a majority of the voters has stored the job.</returns>
    /// <exception cref="JobNodeException">The cluster has refused the job, or did not answer.</exception>
    /// <exception cref="IOException">The data cannot be read.</exception>
    public Task<string> EnqueueAsync(
        JobInput input, long iterations, EnqueueOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(input);
        return CreateSubmission(iterations, options).SendOneAsync(input, cancellationToken);
    }

    /// <inheritdoc cref="EnqueueAsync(JobInput, long, EnqueueOptions?, CancellationToken)"/>
    /// <param name="data">The bytes to hash.</param>
    /// <param name="iterations">How many times to apply the function. The first iteration hashes the data.</param>
    /// <param name="options">The job's other settings.</param>
    /// <param name="cancellationToken">Ends the call. The job may have been enqueued.</param>
    public Task<string> EnqueueAsync(
        ReadOnlyMemory<byte> data,
        long iterations,
        EnqueueOptions? options = null,
        CancellationToken cancellationToken = default) =>
        EnqueueAsync(JobInput.FromBytes(data), iterations, options, cancellationToken);

    /// <inheritdoc cref="EnqueueAsync(JobInput, long, EnqueueOptions?, CancellationToken)"/>
    /// <param name="data">The stream to hash. It is read from its position to its end, and left open.</param>
    /// <param name="iterations">How many times to apply the function. The first iteration hashes the data.</param>
    /// <param name="options">The job's other settings.</param>
    /// <param name="cancellationToken">Ends the call. The job may have been enqueued.</param>
    public Task<string> EnqueueAsync(
        Stream data, long iterations, EnqueueOptions? options = null, CancellationToken cancellationToken = default) =>
        EnqueueAsync(JobInput.FromStream(data), iterations, options, cancellationToken);

    /// <summary>Enqueues any number of jobs, many times as fast as a loop would.</summary>
    /// <remarks>
    /// The inputs are read one after another, as they are enumerated. After a failure, the batch is incomplete until a call with
    /// the exception's <see cref="JobNodeException.IdempotencyKey"/> succeeds.
    /// </remarks>
    /// <param name="inputs">The data and name of each job.</param>
    /// <param name="iterations">How many times to apply the function. The first iteration hashes the data.</param>
    /// <param name="options">The jobs' other settings, without a name.</param>
    /// <param name="cancellationToken">Ends the call. Some jobs may have been enqueued.</param>
    /// <returns>The jobs' IDs, in the order of the inputs.</returns>
    /// <exception cref="JobNodeException">An input is unreadable, a job was refused, or the cluster did not answer.</exception>
    public Task<IReadOnlyList<string>> EnqueueManyAsync(
        IEnumerable<JobInput> inputs,
        long iterations,
        EnqueueOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(inputs);
        if (options?.Name is not null)
        {
            throw new ArgumentException("Name is for a single job. Give each JobInput its own name.", nameof(options));
        }

        return CreateSubmission(iterations, options).SendManyAsync(inputs, cancellationToken);
    }

    /// <summary>Reads a job. That leaves its result in the queue.</summary>
    /// <param name="id">The job's ID.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="JobNodeException">The job is unknown, or the cluster did not answer.</exception>
    public Task<Job> GetAsync(string id, CancellationToken cancellationToken = default) =>
        ReadAsync(PathOf(id), cancellationToken);

    /// <summary>Waits until a job is completed or cancelled. That leaves its result in the queue.</summary>
    /// <param name="id">The job's ID.</param>
    /// <param name="cancellationToken">Ends the wait, but not the job.</param>
    /// <returns>The job. It has a <see cref="Job.Result"/> unless it was cancelled.</returns>
    /// <exception cref="JobNodeException">The job is unknown, or the cluster did not answer.</exception>
    public async Task<Job> WaitAsync(string id, CancellationToken cancellationToken = default)
    {
        // The first poll is short, so that a pause is reported early.
        Job job = await ReadAsync($"{PathOf(id)}?wait=1s", cancellationToken).ConfigureAwait(false);
        bool wasPaused = false;
        while (job.State is JobStatus.Pending or JobStatus.Running)
        {
            if (job.IsPaused && !wasPaused)
            {
                _connection.Warn($"job {id} is paused. Waiting until it is resumed.");
            }

            wasPaused = job.IsPaused;
            job = await ReadAsync($"{PathOf(id)}?wait=10s", cancellationToken).ConfigureAwait(false);
        }

        return job;
    }

    /// <summary>Cancels an unfinished job.</summary>
    /// <param name="id">The job's ID.</param>
    /// <param name="cancellationToken">Ends the call. The job may have been cancelled.</param>
    /// <exception cref="JobNodeException">The job is unknown or has its result, or the cluster did not answer.</exception>
    public Task CancelAsync(string id, CancellationToken cancellationToken = default) =>
        _cluster.SendAsync(new Request(HttpMethod.Delete, PathOf(id)), cancellationToken);

    /// <summary>Returns the proof of a completed job that was enqueued <see cref="EnqueueOptions.WithProof"/>.</summary>
    /// <param name="id">The job's ID.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <returns>The text that <c>jobnode verify --proof-file</c> reads.</returns>
    /// <exception cref="JobNodeException">The job has no proof or no result, or the cluster did not answer.</exception>
    public Task<string> GetProofAsync(string id, CancellationToken cancellationToken = default) =>
        _cluster.SendAsync(
            Request.Get($"{PathOf(id)}/proof") with { IsTransfer = true, Timeout = TimeSpan.FromMinutes(5) }, cancellationToken);

    /// <summary>Waits until every job of a batch is sent and completed. That leaves their results in the queue.</summary>
    /// <param name="batch">The batch's name. If you have jobs in it, those of other clients are left out.</param>
    /// <param name="cancellationToken">Ends the wait, but not the jobs.</param>
    /// <returns>Every result, in the order sent, whether or not a consumer has taken it.</returns>
    /// <exception cref="JobNodeException">The batch is unknown or cannot become complete, or the cluster did not answer.
    /// </exception>
    public Task<IReadOnlyList<JobResult>> WaitForBatchAsync(string batch, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(batch);
        if (batch is "." or "..")
        {
            throw new ArgumentException("The path of a URL cannot hold this name. Use another one.", nameof(batch));
        }

        return new BatchWaiter(_cluster, batch).WaitAsync(cancellationToken);
    }

    /// <summary>Delivers results as they become ready, at least once each, until the loop ends.</summary>
    /// <remarks>
    /// Call <see cref="Delivery.AcknowledgeAsync"/> for each result that is processed. The lease is renewed while the loop's body
    /// runs. A result that is not acknowledged comes back after the lease, or later if such results would starve the others.
    /// </remarks>
    /// <param name="options">Which results to take; by default, those of any batch and client.</param>
    /// <param name="cancellationToken">Ends the loop.</param>
    /// <exception cref="JobNodeException">The token may not pull, or the cluster did not answer.</exception>
    public IAsyncEnumerable<Delivery> ConsumeAsync(ConsumeOptions? options = null, CancellationToken cancellationToken = default)
    {
        options ??= new ConsumeOptions();
        RequireUnlessNull(options.Batch, nameof(options.Batch));
        RequireUnlessNull(options.Client, nameof(options.Client));
        if (options.Lease < Consumer.MinLease || options.Lease > RedeliveryDelays.MaxLease)
        {
            throw new ArgumentOutOfRangeException(nameof(options), "The lease must be from a second to 12 hours.");
        }

        return new Consumer(_cluster, options).ReadAllAsync(cancellationToken);
    }

    /// <summary>Reads the state of the cluster. This also works while it has no leader.</summary>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="JobNodeException">No node answered.</exception>
    public async Task<ClusterSummary> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        (StatusResponse status, _) = await _cluster
            .RetryAsync(() => _connection.GetStatusAsync(cancellationToken), cancellationToken).ConfigureAwait(false);
        return ClusterSummary.Of(status);
    }

    /// <summary>Closes the client's connections. Jobs that it has enqueued continue.</summary>
    public void Dispose() => _connection.Dispose();

    private static string PathOf(string id)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(id);
        return $"/jobs/{Uri.EscapeDataString(id)}";
    }

    /// <summary>A node takes an empty value for "any", which an unset variable must never select.</summary>
    private static void RequireUnlessNull(string? value, string name)
    {
        if (value is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(value, name);
        }
    }

    private Submission CreateSubmission(long iterations, EnqueueOptions? options)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(iterations);
        options ??= new EnqueueOptions();
        RequireUnlessNull(options.Batch, nameof(options.Batch));
        RequireUnlessNull(options.IdempotencyKey, nameof(options.IdempotencyKey));
        if (!Enum.IsDefined(options.Hash))
        {
            throw new ArgumentOutOfRangeException(nameof(options), "The hash must be Sha512 or Sha256.");
        }

        return new Submission(_cluster, (ulong)iterations, options);
    }

    private async Task<Job> ReadAsync(string path, CancellationToken cancellation) =>
        Job.Of(await _cluster.GetAsync(path, ClientJson.Default.JobView, cancellation).ConfigureAwait(false));
}
