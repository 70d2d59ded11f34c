using System.Globalization;
using System.Text.Json.Serialization;

namespace JobNode.Client.Api;

/// <summary>The response to an enqueue, and to each line of <c>POST /jobs</c>.</summary>
/// <param name="Id">The job's UUID.</param>
/// <param name="Replayed">Present, in a line for a request with a source, if the cluster already had the job.</param>
/// <param name="Result">Present, in a line for a request with "Prefer: return=representation", if the result is known.</param>
/// <param name="Warning">Present if the batch that the request named does not list the job; says why.</param>
/// <param name="ContinuedFrom">Present if the job continues a cancelled one of the same file: the iterations of that.</param>
internal sealed record EnqueuedJob(
    string Id,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Replayed = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Result = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Warning = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] ulong ContinuedFrom = 0);

/// <summary>One result of a pull.</summary>
/// <param name="Id">The job's UUID.</param>
/// <param name="Result">The digest in lowercase hex.</param>
/// <param name="Iterations">How many times the function was applied.</param>
/// <param name="CompletedAt">ISO 8601, UTC, milliseconds.</param>
/// <param name="Name">The job's name, or null.</param>
/// <param name="Deliveries">How many times the result has been delivered. Present only with a lease.</param>
/// <param name="Hash">The function, as in the parameter "hash".</param>
/// <param name="Batch">Present if the job belongs to a batch.</param>
/// <param name="Proof">Present if the job has a proof, which expires with it.</param>
/// <param name="CanNack">Present if <c>POST /nack</c> can hand the result back.</param>
/// <param name="LeaseExpired">Present if the lease of its previous delivery has expired, so that consumer may have died.</param>
internal sealed record PulledJob(
    string Id,
    string Result,
    ulong Iterations,
    string CompletedAt,
    string? Name,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] uint? Deliveries = null,
    string Hash = "sha512",
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Batch = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Proof = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool CanNack = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool LeaseExpired = false);

/// <summary>A batch, or one client's part of it. Running jobs count as pending.</summary>
/// <param name="Name">The batch's name.</param>
/// <param name="Pending">Unfinished jobs.</param>
/// <param name="Completed">Jobs whose results can be pulled.</param>
/// <param name="Pulled">Jobs whose results were pulled, including those that are no longer retained.</param>
/// <param name="Cancelled">Cancelled jobs, including those that are no longer retained.</param>
/// <param name="Progress">From 0 to 1, by iterations. Jobs that were cancelled or are yet to be sent count as not done.</param>
/// <param name="Paused">How many of the pending jobs are paused.</param>
/// <param name="Client">Token name or address of the client that enqueued the last job; null if unknown.</param>
/// <param name="EtaSeconds">Estimated seconds until its last job finishes; null if unknown or if none is pending.</param>
/// <param name="State">incomplete (a sender has stopped), running, paused (all unfinished jobs are paused), sending (no job is
/// unfinished, but more are coming), done, or cancelled (no job is unfinished, and the last one to end was cancelled).</param>
/// <param name="Owners">The clients that have enqueued jobs into it, sorted. If there are more than 100, a client's part names
/// only that client.</param>
/// <param name="Expired">Results that expired without being pulled.</param>
/// <param name="EnqueuedAt">When its latest job was enqueued: ISO 8601, UTC, milliseconds.</param>
/// <param name="Senders">Those that have more jobs for it.</param>
/// <param name="Superseded">Retained jobs that a later run has superseded. No other figure counts them.</param>
/// <param name="LastRun">Present if it lists more of a client's jobs than that client's last finished run sent.</param>
/// <param name="AwaitingRetry">How many of its results have failed at a consumer, and await another delivery.</param>
/// <param name="Secret">Whether its jobs belong to a time lock. No pull or list returns their results.</param>
/// <param name="EndlessIterationsDone">Present if its progress says nothing, because it has an endless chain: the iterations
/// that its jobs have done.</param>
/// <param name="SupersededPending">Present if any of the superseded jobs are unfinished: their number.</param>
internal sealed record BatchView(
    string Name,
    int Pending,
    int Completed,
    long Pulled,
    long Cancelled,
    double Progress,
    int Paused = 0,
    string? Client = null,
    double? EtaSeconds = null,
    string? State = null,
    IReadOnlyList<string>? Owners = null,
    long Expired = 0,
    string? EnqueuedAt = null,
    IReadOnlyList<SenderView>? Senders = null,
    long Superseded = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] LastRunView? LastRun = null,
    int AwaitingRetry = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Secret = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] double? EndlessIterationsDone = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int SupersededPending = 0)
{
    /// <summary>All jobs that were ever enqueued into the batch, and are not superseded.</summary>
    public long Total => Pending + Completed + Pulled + Cancelled + Expired;
}

/// <summary>Compares a list with its client's last finished run. For several clients, the numbers are sums.</summary>
/// <param name="Sent">How many jobs that run sent.</param>
/// <param name="Others">How many more the list has.</param>
internal sealed record LastRunView(long Sent, long Others)
{
    /// <summary>Returns text such as "5 results: 2 from the last run, and 3 others".</summary>
    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture,
        $"{Count(Sent + Others, "result")}: {Sent} from the last run, and {Count(Others, "other")}");

    private static string Count(long count, string noun) =>
        string.Create(CultureInfo.InvariantCulture, $"{count} {noun}{(count == 1 ? "" : "s")}");
}

/// <summary>A client that has begun to send jobs to a batch, and has not finished.</summary>
/// <param name="Client">Its token name or address.</param>
/// <param name="Source">What it sends, such as a folder.</param>
/// <param name="Files">How many jobs it announced; 0 if it did not say.</param>
/// <param name="Stopped">Whether it has given up, or its lease has run out.</param>
internal sealed record SenderView(string Client, string Source, long Files, bool Stopped);

/// <summary>The response to a request that begins or finishes a run. Fields that do not apply are left out.</summary>
/// <param name="Detail">Human-readable summary.</param>
/// <param name="Run">Pass as <c>run</c> in the run's other requests.</param>
/// <param name="Client">The owner of the run's jobs. When the run finishes, only if that is not the caller's name.</param>
/// <param name="Warning">Something that the user should be told.</param>
/// <param name="Superseded">How many jobs of earlier runs have left the batch's list.</param>
/// <param name="SupersededPending">How many of the client's superseded jobs in the batch are unfinished.</param>
/// <param name="LeftInOtherRun">How many more of the client's jobs the batch lists than this run sent.</param>
/// <param name="LastRun">Both numbers, unless that is zero.</param>
internal sealed record RunView(
    string Detail,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Run = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Client = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Warning = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? Superseded = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? SupersededPending = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? LeftInOtherRun = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] LastRunView? LastRun = null);

/// <summary>A page of <c>GET /results</c>.</summary>
/// <param name="Jobs">The batch's jobs, in the order sent.</param>
/// <param name="NextCursor">Pass as <c>cursor</c> to get the next page; null on the last page.</param>
/// <param name="Expired">How many jobs the list lacks because they are no longer retained.</param>
/// <param name="Senders">Those that have more jobs for the batch.</param>
/// <param name="Complete">On a batch's last page: whether the pages have listed each of its results once, and nothing is missing,
/// suspect or yet to come. Otherwise null.</param>
/// <param name="Changed">True on the last page if the list is incomplete only because it changed between two pages. Otherwise
/// left out.</param>
/// <param name="Mixed">True on the last page if a client has several runs in the list. Otherwise left out.</param>
/// <param name="LastRun">Present if the list has more of a client's jobs than that client's last finished run sent.</param>
/// <param name="Collected">Present if results have expired that the list does not need, because their client has collected them
/// in earlier complete lists, and either has sent their source again, or had sent them as single files: how many.</param>
/// <param name="Quarantined">Present on the last page if nodes are quarantined for wrong results: how many.</param>
/// <param name="Suspect">Present on the last page if the list is incomplete because it has a result from before one of those
/// quarantines: the reason and the remedies, in words.</param>
internal sealed record ResultPage(
    IReadOnlyList<ListedResult> Jobs,
    string? NextCursor,
    long Expired = 0,
    IReadOnlyList<SenderView>? Senders = null,
    bool? Complete = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] bool? Changed = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] bool? Mixed = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] LastRunView? LastRun = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] long Collected = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int Quarantined = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Suspect = null);

/// <summary>A job in <c>GET /results</c>.</summary>
/// <param name="Id">The job's UUID.</param>
/// <param name="Name">The job's name, or null.</param>
/// <param name="State">pending, completed, pulled or cancelled.</param>
/// <param name="Result">Lowercase hex once completed, else null.</param>
/// <param name="Iterations">How many times to apply the function.</param>
/// <param name="Hash">The function, as in the parameter "hash".</param>
/// <param name="Proof">Present if the job records a proof.</param>
internal sealed record ListedResult(
    string Id,
    string? Name,
    string State,
    string? Result,
    ulong Iterations,
    string Hash = "sha512",
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Proof = false);

/// <summary>A client with unfinished jobs or unpulled results.</summary>
/// <param name="Name">Its token name or address; null if unknown.</param>
/// <param name="Pending">Unfinished jobs, including running ones.</param>
/// <param name="Completed">Jobs whose results can be pulled.</param>
/// <param name="EtaSeconds">Estimated seconds until its last job finishes; null if unknown or if none is pending.</param>
/// <param name="Paused">How many of the pending jobs are paused.</param>
/// <param name="AwaitingRetry">How many of the completed jobs have failed at a consumer, and await another delivery.</param>
/// <param name="Secret">Further completed jobs, which belong to time locks. No pull takes them.</param>
internal sealed record ClientView(
    string? Name,
    int Pending,
    int Completed,
    double? EtaSeconds,
    int Paused = 0,
    int AwaitingRetry = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int Secret = 0);

/// <summary>A job, as returned by <c>GET /jobs</c> and <c>GET /jobs/{id}</c>.</summary>
/// <param name="Id">The job's UUID.</param>
/// <param name="State">pending, running, completed, pulled or cancelled.</param>
/// <param name="Iterations">How many times to apply the function.</param>
/// <param name="IterationsDone">Iterations completed so far.</param>
/// <param name="Progress">0 to 1.</param>
/// <param name="EtaSeconds">Estimated seconds until it finishes; null if unknown, paused or finished.</param>
/// <param name="Priority">0 to 9.</param>
/// <param name="EnqueuedAt">ISO 8601, UTC, milliseconds.</param>
/// <param name="CompletedAt">When it finished, or null.</param>
/// <param name="Result">Lowercase hex once completed, else null.</param>
/// <param name="Name">The job's name, or null.</param>
/// <param name="Batch">The batch that it belongs to, or null.</param>
/// <param name="Client">Token name or address of the client that enqueued it; null if unknown.</param>
/// <param name="Node">API address of the node that is computing it, or null.</param>
/// <param name="Paused">Whether the job is paused.</param>
/// <param name="StartsInSeconds">Estimated seconds until it starts running; null if unknown or if it is not waiting.</param>
/// <param name="Hash">The function, as in the parameter "hash".</param>
/// <param name="Superseded">Present if a later run has taken the job off its batch's list.</param>
/// <param name="Proof">Present if the job records a proof.</param>
/// <param name="ExpiresAt">When the cluster forgets the job and its proof, or sooner if the queue is full. Present only in
/// <c>GET /jobs/{id}</c>, and once that is known.</param>
/// <param name="NodeName">The cluster address of the node that is computing it, if its API address is on loopback.</param>
/// <param name="Secret">Present if the job belongs to a time lock, so that its result is not shown.</param>
/// <param name="Rechecked">Present if the job is unfinished, and every iteration of it is computed twice.</param>
/// <param name="EarlierIterations">Present if the job continues a saved proof: the iterations of that chain before it.</param>
/// <param name="ProvenSeconds">Present if the job records a proof: how long its chain so far takes on a fast core.</param>
internal sealed record JobView(
    string Id,
    string State,
    ulong Iterations,
    ulong IterationsDone,
    double Progress,
    double? EtaSeconds,
    int Priority,
    string EnqueuedAt,
    string? CompletedAt,
    string? Result,
    string? Name = null,
    string? Batch = null,
    string? Client = null,
    string? Node = null,
    bool Paused = false,
    double? StartsInSeconds = null,
    string Hash = "sha512",
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Superseded = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Proof = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? ExpiresAt = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? NodeName = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Secret = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Rechecked = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] ulong EarlierIterations = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] double? ProvenSeconds = null);

/// <summary>An entry in a job's history. A lease expiry may lie in the future.</summary>
/// <param name="Time">ISO 8601, UTC, milliseconds.</param>
/// <param name="Text">Human-readable description.</param>
internal sealed record JobHistoryEntry(string Time, string Text);

/// <summary>A page of jobs. A search may return an empty page even though later pages have matches.</summary>
/// <param name="Jobs">The jobs.</param>
/// <param name="NextCursor">Pass as <c>cursor</c> to get the next page; null on the last page.</param>
internal sealed record JobPage(IReadOnlyList<JobView> Jobs, string? NextCursor);

/// <summary>A page of <c>GET /batches</c>. The cursor is null on the last one.</summary>
internal sealed record BatchPage(IReadOnlyList<BatchView> Batches, string? NextCursor);

/// <summary>The responding node.</summary>
/// <param name="Id">16 hex digits.</param>
/// <param name="Address">Its cluster address.</param>
/// <param name="ApiAddress">Its API address.</param>
/// <param name="Role">leader, voter or worker.</param>
/// <param name="State">ready, starting, noQuorum, disconnected, stalled, draining, diskLow, memoryLow, halted (it cannot use its
/// data) or conflict (another cluster expects its own nodes here).</param>
/// <param name="Version">Version of jobnode.</param>
/// <param name="Isa">Hash kernel in use, such as avx2.</param>
/// <param name="Warnings">This node's problems, each with a remedy.</param>
/// <param name="Refusal">Why it rejects new jobs even though there is a leader, or null.</param>
/// <param name="Stalled">True if none of its commands has committed for several seconds despite retries.</param>
/// <param name="Condition">The cause of the state, such as quorum_lost; see docs/troubleshooting.md#conditions. Later versions
/// may add others. Nodes before 0.27 omit this and the next two.</param>
/// <param name="Reason">The condition in words, with its remedy; null if it is ready.</param>
/// <param name="Enrolled">Whether its cluster is from <c>jobnode init</c>.</param>
internal sealed record NodeStatus(
    string Id,
    string Address,
    string ApiAddress,
    string Role,
    string State,
    string Version,
    string Isa,
    IReadOnlyList<string> Warnings,
    string? Refusal = null,
    bool Stalled = false,
    string? Condition = null,
    string? Reason = null,
    bool? Enrolled = null) : IHasRole;

/// <summary>Jobs by state. Running ones are not counted as pending.</summary>
/// <param name="Pending">Jobs waiting to run.</param>
/// <param name="Running">Jobs that are being computed.</param>
/// <param name="Completed">Results not yet pulled.</param>
/// <param name="Pulled">Pulled results.</param>
/// <param name="Cancelled">Cancelled jobs.</param>
/// <param name="LastKnown">True if this node has no current report from a leader. A voter then counts the jobs in its own
/// replica, which does not record what is running; other nodes repeat the last report. All counts are -1 if there is
/// neither.</param>
/// <param name="Paused">How many of the pending jobs are paused.</param>
/// <param name="PausedWork">The clients and batches whose future jobs will also be paused; null if none.</param>
/// <param name="HistorySeconds">How far back the retained pulls and cancellations reach; 0 if there are none.</param>
/// <param name="MemoryBytes">The memory that the queue takes on each voter; 0 if unknown.</param>
/// <param name="RoomBytes">How large the voters' memory and disks let it grow; null if unknown.</param>
/// <param name="RoomLimit">What sets that room: memory or disk; null if unknown.</param>
/// <param name="AwaitingRetry">How many of the completed jobs have failed at a consumer, and await another delivery.</param>
internal sealed record QueueStatus(
    long Pending,
    long Running,
    long Completed,
    long Pulled,
    long Cancelled,
    bool LastKnown = false,
    long Paused = 0,
    string? PausedWork = null,
    double HistorySeconds = 0,
    long MemoryBytes = 0,
    long? RoomBytes = null,
    string? RoomLimit = null,
    long AwaitingRetry = 0)
{
    public static QueueStatus Unknown { get; } = new(-1, -1, -1, -1, -1, LastKnown: true);
}

/// <summary>One node, as the leader sees it.</summary>
/// <param name="Id">16 hex digits; empty for a voter that has never contacted this leader.</param>
/// <param name="Address">Its cluster address.</param>
/// <param name="ApiAddress">Its API address, or null if it has never contacted this leader.</param>
/// <param name="Role">leader, voter or worker.</param>
/// <param name="Alive">False if the leader has lost contact with it.</param>
/// <param name="Draining">True if it is shutting down.</param>
/// <param name="ComputeOnly">True if it never becomes a voter.</param>
/// <param name="Zone">Its availability zone, or empty.</param>
/// <param name="Version">Its version of jobnode.</param>
/// <param name="Isa">Its hash kernel.</param>
/// <param name="HashThreads">Number of hash threads.</param>
/// <param name="Lanes">Number of chains that it can compute at once.</param>
/// <param name="LanesBusy">Number of chains that it is computing.</param>
/// <param name="JobsHeld">Number of jobs assigned to it.</param>
/// <param name="IterationsPerSecond">Capacity with all lanes busy.</param>
/// <param name="IterationsPerSecondNow">Throughput over the last few seconds.</param>
/// <param name="EntriesBehind">Log entries that a voter should have received several seconds ago; null for a worker.</param>
/// <param name="Quarantine">Which of its results were wrong, if it is quarantined; otherwise null.</param>
/// <param name="Failure">The failure that recently forced it to restart, or null.</param>
/// <param name="Warnings">The problems that it reports.</param>
/// <param name="Refusal">Why it and the other nodes reject each other's connections, or null.</param>
/// <param name="Differs">Set if this voter's state has diverged, which must never happen: fromMost, or fromOthers if no majority
/// agrees; voters if its list of voters has; otherwise null.</param>
/// <param name="Stalled">True if its commands do not commit or its disk writes hang.</param>
/// <param name="CannotVote">Why this worker cannot become a voter although it is meant to, or null.</param>
/// <param name="SetAside">The folders with earlier data in its data directory, or null if there are none.</param>
/// <param name="Name">What messages call it: its API address, or its cluster address if the other is unknown or could mean
/// another node.</param>
/// <param name="OnLoopback">True if other nodes cannot reach it, because its cluster port is on loopback.</param>
/// <param name="AddressProblem">The warning that says why the leader cannot call it, or null.</param>
/// <param name="Devices">The devices of its --gpu, or null if it has none. The lanes and rates above leave them out.</param>
internal sealed record MemberStatus(
    string Id,
    string Address,
    string? ApiAddress,
    string Role,
    bool Alive,
    bool Draining,
    bool ComputeOnly,
    string Zone,
    string Version,
    string Isa,
    int HashThreads,
    int Lanes,
    int LanesBusy,
    int JobsHeld,
    double IterationsPerSecond,
    double IterationsPerSecondNow,
    long? EntriesBehind,
    string? Quarantine,
    string? Failure,
    IReadOnlyList<string> Warnings,
    string? Refusal = null,
    string? Differs = null,
    bool Stalled = false,
    string? CannotVote = null,
    IReadOnlyList<string>? SetAside = null,
    string? Name = null,
    bool OnLoopback = false,
    string? AddressProblem = null,
    IReadOnlyList<DeviceStatus>? Devices = null) : IHasRole;

/// <summary>A GPU, or another OpenCL device, that a node is to compute on.</summary>
/// <param name="Number">Its number in --gpu.</param>
/// <param name="Name">Its driver's name for it; empty until it has been found.</param>
/// <param name="Lanes">Number of chains that it can compute at once; 0 while it is being opened, or has a problem.</param>
/// <param name="LanesBusy">Number of chains that it is computing.</param>
/// <param name="IterationsPerSecond">Capacity with all lanes busy.</param>
/// <param name="IterationsPerSecondNow">Throughput over the last few seconds.</param>
/// <param name="Problem">Why it computes nothing, or null.</param>
internal sealed record DeviceStatus(
    int Number,
    string Name,
    int Lanes,
    int LanesBusy,
    double IterationsPerSecond,
    double IterationsPerSecondNow,
    string? Problem);

/// <summary>The response to <c>GET /caller</c>.</summary>
/// <param name="Name">The caller's token name, or its address if there is no token.</param>
/// <param name="May">Permitted actions: any of enqueue, cancel, pull and admin.</param>
/// <param name="OwnJobsOnly">Whether the token has the scope "own", which hides other clients' jobs.</param>
/// <param name="MayChangeOthers">Whether it may pause, resume, reprioritize or select the jobs of other clients in bulk.</param>
/// <param name="NeedsCa">Whether the node's certificate is from a private CA, which the caller must therefore name.</param>
internal sealed record CallerView(
    string Name, IReadOnlyList<string> May, bool OwnJobsOnly = false, bool MayChangeOthers = false, bool NeedsCa = false);

/// <summary>The response to a mutating request: what was done, or will be.</summary>
internal sealed record Done(string Detail);

/// <summary>The response to a bulk change.</summary>
/// <param name="Jobs">Number of jobs changed.</param>
/// <param name="Detail">Human-readable summary.</param>
/// <param name="DryRunId">After a dry run: pass it as <c>dryRunId</c> to change only the jobs that were counted.</param>
internal sealed record ChangedJobs(
    long Jobs,
    string Detail,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? DryRunId = null);

/// <summary>The response to <c>DELETE /jobs/{id}</c>.</summary>
/// <param name="Id">The job's UUID.</param>
/// <param name="State">Always cancelled.</param>
/// <param name="Detail">Human-readable summary.</param>
internal sealed record CancelledJob(string Id, string State, string Detail);

/// <summary>An error (RFC 9457).</summary>
/// <param name="Type">For example <c>/problems/iterations-invalid</c>.</param>
/// <param name="Title">A short summary, constant per type.</param>
/// <param name="Status">HTTP status.</param>
/// <param name="Detail">What is wrong with this request, and what to do.</param>
/// <param name="Node">The responding node.</param>
internal sealed record ProblemView(string Type, string Title, int Status, string Detail, string Node);
