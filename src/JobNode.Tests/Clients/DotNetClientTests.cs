using System.Collections.Concurrent;
using System.Globalization;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Client;
using JobNode.Client.Http;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>The public calls of <see cref="JobNodeClient"/>. Their node finishes only jobs of one iteration.</summary>
public sealed class DotNetClientTests : IClassFixture<OneNode>, IDisposable
{
    private const int Long = 1_000_000;

    private readonly OneNode _node;
    private readonly JobNodeClient _client;
    private readonly ConcurrentQueue<string> _warnings = new();
    private readonly string _batch = $"night/{Guid.NewGuid():N} &";
    private readonly TempPath _file = TempPath.CreateFile();

    public DotNetClientTests(OneNode node)
    {
        _node = node;
        _client = new JobNodeClient(new JobNodeClientOptions
        {
            Nodes = node.Url,
            Token = "",
            OnWarning = _warnings.Enqueue,
            TimeProvider = new LenientClock(keepsLongDelays: true),
        });
    }

    private EnqueueOptions InBatch => new() { Batch = _batch };

    public void Dispose()
    {
        _client.Dispose();
        _file.Dispose();
    }

    [Fact]
    public async Task Results_are_acknowledged_by_ID_once_and_in_any_number()
    {
        string first = await _client.EnqueueAsync("a"u8.ToArray(), 1, InBatch);
        string second = await _client.EnqueueAsync("b"u8.ToArray(), 1, InBatch);

        Assert.True(await _client.AcknowledgeAsync(first));
        Assert.False(await _client.AcknowledgeAsync(first));
        Assert.Equal([second], await _client.AcknowledgeAsync(Enumerable.Repeat(first, 5000).Append(second)));
        Assert.Equal(JobStatus.Pulled, (await _client.GetAsync(second)).State);
    }

    [Fact]
    public async Task A_handler_that_returns_the_task_of_its_work_fails_with_that()
    {
        await _client.EnqueueAsync("a"u8.ToArray(), 1, InBatch);
        var options = new ProcessOptions { Batch = _batch, Count = 1, OnFailure = (_, error) => throw error };

        await Assert.ThrowsAsync<InvalidDataException>(
            () => _client.ProcessAsync((_, _) => Task.FromResult(Task.FromException(new InvalidDataException())), options));
    }

    [Fact]
    public async Task A_wait_for_a_finished_job_takes_no_time_although_other_waits_have_all_places()
    {
        await using ScriptedProxy proxy = await ScriptedProxy.StartAsync(_node.Http);
        proxy.Script = request => request.IsLongPoll ? Faults.Silence : null;
        using var client = new JobNodeClient(
            new JobNodeClientOptions { Nodes = proxy.Address, Token = "", TimeProvider = new ManualClock() });
        using var stop = new CancellationTokenSource();
        string pending = await client.EnqueueAsync("a"u8.ToArray(), Long, InBatch);
        Task others = Task.WhenAll(Enumerable.Range(0, 130).Select(_ => client.WaitAsync(pending, stop.Token)));

        Task<Job> wait = client.WaitAsync(await client.EnqueueAsync("b"u8.ToArray(), 1, InBatch));

        await Wait.UntilAsync(() => wait.IsCompletedSuccessfully, "the wait has ended");
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => others);
    }

    [Theory]
    [InlineData(HashAlgorithmKind.Sha512)]
    [InlineData(HashAlgorithmKind.Sha256)]
    public async Task Bytes_streams_and_files_give_the_platforms_result(HashAlgorithmKind hash)
    {
        byte[] data = "some bytes"u8.ToArray();
        await File.WriteAllBytesAsync(_file, data);
        using var stream = new MemoryStream([0, .. data]) { Position = 1 };
        EnqueueOptions options = InBatch with { Hash = hash };

        string[] ids =
        [
            await _client.EnqueueAsync(data, 1, options with { Name = "größe" }),
            await _client.EnqueueAsync(stream, 1, options),
            await _client.EnqueueAsync(JobInput.FromFile(_file), 1, options),
        ];
        Job[] jobs = await Task.WhenAll(ids.Select(id => _client.WaitAsync(id)));

        string expected =
            Convert.ToHexStringLower(hash == HashAlgorithmKind.Sha512 ? SHA512.HashData(data) : SHA256.HashData(data));
        Assert.All(jobs, job => Assert.Equal(
            (expected, JobStatus.Completed, hash, _batch, 1UL), (job.Result, job.State, job.Hash, job.Batch, job.Iterations)));
        Assert.Equal(["größe", null, Path.GetFileName(_file)], jobs.Select(job => job.Name));
    }

    [Fact]
    public async Task A_batch_of_several_requests_and_pages_is_listed_in_the_order_sent()
    {
        IReadOnlyList<string> ids = await _client.EnqueueManyAsync(Inputs(2100), 1, InBatch);

        IReadOnlyList<JobResult> results = await _client.WaitForBatchAsync(_batch);

        Assert.Equal(ids, results.Select(result => result.Id));
        Assert.Equal(Enumerable.Range(0, 2100).Select(number => $"{number}"), results.Select(result => result.Name));
        Assert.Equal(Convert.ToHexStringLower(SHA512.HashData("2099"u8)), results[^1].Result);
    }

    [Fact]
    public async Task After_an_unreadable_file_the_batch_is_incomplete_until_the_call_is_repeated_with_its_key()
    {
        File.Delete(_file);
        JobInput[] inputs = [.. Inputs(2), JobInput.FromFile(_file)];

        var failure = await Assert.ThrowsAsync<JobNodeException>(() => _client.EnqueueManyAsync(inputs, 1, InBatch));
        Assert.Equal("input-unreadable", failure.Kind);
        Assert.Contains("accepted 2 of the jobs", failure.Message);
        await AssertFailsAsync("batch-incomplete", _client.WaitForBatchAsync(_batch));

        await File.WriteAllTextAsync(_file, "now");
        await _client.EnqueueManyAsync(inputs, 1, InBatch with { IdempotencyKey = failure.IdempotencyKey });
        Assert.Equal(3, (await _client.WaitForBatchAsync(_batch)).Count);
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public async Task Inputs_that_go_on_where_a_failed_call_has_left_them_are_refused(int read)
    {
        var queue = new Queue<JobInput>(Inputs(5));
        var error = await Assert.ThrowsAsync<InvalidDataException>(() => _client.EnqueueManyAsync(Take(read), 1, InBatch));
        EnqueueOptions again = InBatch with { IdempotencyKey = error.GetIdempotencyKey() };

        await AssertFailsAsync("input-unreadable", _client.EnqueueManyAsync(queue, 1, again));

        await AssertFailsAsync("batch-incomplete", _client.WaitForBatchAsync(_batch));
        await _client.EnqueueManyAsync(Inputs(5), 1, again);
        Assert.Equal(5, (await _client.WaitForBatchAsync(_batch)).Count);

        IEnumerable<JobInput> Take(int count) =>
            Enumerable.Range(0, count + 1).Select(index => index < count ? queue.Dequeue() : throw new InvalidDataException());
    }

    [Fact]
    public async Task A_pipe_that_an_earlier_call_has_emptied_is_refused()
    {
        Needs.Linux();
        File.Delete(_file);
        await Shell.RunAsync($"mkfifo {_file}");
        var input = JobInput.FromFile(_file);
        await Task.WhenAll(Shell.RunAsync($"echo data >{_file}"), Task.Run(() => _client.EnqueueAsync(input, 1)));

        Task writer = Shell.RunAsync($": >{_file}");
        await AssertFailsAsync("input-unreadable", Task.Run(() => _client.EnqueueAsync(input, 1)));
        await writer;
    }

    [Fact]
    public async Task Concurrent_calls_that_a_handler_fails_each_have_their_own_key()
    {
        using var handler = new FailingHandler();
        using var http = new HttpClient(handler);
        using var client = new JobNodeClient(new JobNodeClientOptions { Nodes = _node.Url, HttpClient = http });
        Task[] calls = [.. Inputs(20).Select(input => client.EnqueueAsync(input, 1))];

        handler.MayFail.SetResult();

        Exception[] errors = await Task.WhenAll(calls.Select(call => Assert.ThrowsAnyAsync<Exception>(() => call)));
        Assert.Equal(20, errors.Select(error => error.GetIdempotencyKey()).Distinct().Count());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_call_that_its_token_or_its_inputs_have_ended_is_completed_with_the_key_of_any_exception(bool cancels)
    {
        using var stop = new CancellationTokenSource();
        Task call = _client.EnqueueManyAsync(Inputs(1500).Select(Interrupt), 1, InBatch, stop.Token);
        Exception error = await Assert.ThrowsAnyAsync<Exception>(() => call);
        Assert.Equal(cancels, call.IsCanceled);
        await AssertFailsAsync("batch-incomplete", _client.WaitForBatchAsync(_batch));

        await _client.EnqueueManyAsync(Inputs(1500), 1, InBatch with { IdempotencyKey = error.GetIdempotencyKey() });

        Assert.Equal(1500, (await _client.WaitForBatchAsync(_batch)).Count);

        JobInput Interrupt(JobInput input, int index)
        {
            if (index == 1200)
            {
                Action end = cancels ? stop.Cancel : () => throw new InvalidDataException();
                end();
            }

            return input;
        }
    }

    [Fact]
    public async Task A_batch_whose_call_will_not_be_repeated_can_be_accepted_as_it_is()
    {
        File.Delete(_file);
        await AssertFailsAsync(
            "input-unreadable", _client.EnqueueManyAsync([.. Inputs(2), JobInput.FromFile(_file)], 1, InBatch));

        await _client.DismissSendersAsync(_batch);

        Assert.Equal(2, (await _client.WaitForBatchAsync(_batch)).Count);
    }

    [Fact]
    public async Task More_waits_than_connections_hold_up_neither_each_other_nor_other_calls()
    {
        IReadOnlyList<string> ids = await _client.EnqueueManyAsync(Inputs(300), Long, InBatch);
        using var client = new JobNodeClient(new JobNodeClientOptions { Nodes = _node.Url, Token = "", OnWarning = _ => { } });
        using var stop = new CancellationTokenSource();
        Task<Job>[] waits = [.. ids.Select(id => client.WaitAsync(id, stop.Token))];

        await client.CancelAsync(ids[^1]);

        Assert.Equal(JobStatus.Cancelled, (await waits[^1]).State);
        await stop.CancelAsync();
        await Assert.AllAsync(waits[..^1], wait => Assert.ThrowsAnyAsync<OperationCanceledException>(() => wait));
    }

    [Fact]
    public async Task A_call_that_is_refused_from_its_first_job_on_leaves_no_batch()
    {
        await AssertFailsAsync("priority-invalid", _client.EnqueueManyAsync(Inputs(2), 1, InBatch with { Priority = 10 }));

        await AssertFailsAsync("batch-unknown", _client.WaitForBatchAsync(_batch));
    }

    [Fact]
    public async Task A_cancelled_job_ends_a_wait_without_a_result_and_leaves_its_batch_incomplete()
    {
        string id = await _client.EnqueueAsync(new byte[1], Long, InBatch);
        Assert.Equal(JobStatus.Pending, (await _client.GetAsync(id)).State);
        Task<Job> waiting = _client.WaitAsync(id);

        await _client.CancelAsync(id);
        await _client.CancelAsync(id);

        Job job = await waiting;
        Assert.Equal((JobStatus.Cancelled, null), (job.State, job.Result));
        await AssertFailsAsync("batch-incomplete", _client.WaitForBatchAsync(_batch));
    }

    [Fact]
    public async Task A_wait_warns_of_a_pause_and_ends_with_its_token()
    {
        string id = await _client.EnqueueAsync(new byte[1], Long, InBatch);
        (await _node.Http.PostAsync($"/jobs/pause?id={id}", null)).EnsureSuccessStatusCode();
        using var stop = new CancellationTokenSource();

        Task[] waits = [_client.WaitAsync(id, stop.Token), _client.WaitForBatchAsync(_batch, stop.Token)];
        await Wait.UntilAsync(() => _warnings.Count(text => text.Contains("is paused")) == 2, "both waits warn");
        await stop.CancelAsync();

        await Assert.AllAsync(waits, wait => Assert.ThrowsAnyAsync<OperationCanceledException>(() => wait));
    }

    [Fact]
    public async Task A_refusal_has_the_kind_of_its_problem()
    {
        string id = await _client.EnqueueAsync(new byte[1], 1, InBatch with { IdempotencyKey = _batch });

        Assert.Equal(id, await _client.EnqueueAsync(new byte[1], 1, InBatch with { IdempotencyKey = _batch }));
        await AssertFailsAsync("idempotency-key-reused", _client.EnqueueAsync(new byte[2], 1, new() { IdempotencyKey = _batch }));
        await AssertFailsAsync("already-finished", _client.CancelAsync(id));
        await AssertFailsAsync("proof-unknown", _client.GetProofAsync(id));
        await AssertFailsAsync("job-unknown", _client.GetAsync($"{Guid.CreateVersion7()}"));
    }

    [Fact]
    public async Task An_unfinished_job_has_only_a_partial_proof()
    {
        string id = await _client.EnqueueAsync(new byte[1], 1_000, InBatch with { WithProof = true });

        Assert.StartsWith("jobnode-proof 1 sha512\n1 ", await _client.GetProofAsync(id, partial: true));
        await AssertFailsAsync("not-completed", _client.GetProofAsync(id, default));
    }

    [Fact]
    public async Task A_key_of_another_batch_is_reported_and_a_result_names_its_batch()
    {
        string id = await _client.EnqueueAsync(new byte[1], 1, InBatch with { IdempotencyKey = _batch });
        await _client.EnqueueAsync(new byte[1], 1, new() { Batch = "other", IdempotencyKey = _batch });

        Assert.StartsWith($"job {id}: the batch does not list this job", Assert.Single(_warnings), StringComparison.Ordinal);
        Assert.Equal(_batch, (await _client.ConsumeAsync(new() { Batch = _batch }).FirstAsync()).Job.Batch);
    }

    [Fact]
    public async Task A_list_that_has_more_than_its_last_run_says_so()
    {
        await _client.EnqueueManyAsync(Inputs(2), 1, InBatch);
        string run = $"/senders?batch={Uri.EscapeDataString(_batch)}&source=empty&run={Guid.NewGuid():N}";
        (await _node.Http.PostAsync(run, null)).EnsureSuccessStatusCode().Dispose();
        (await _node.Http.DeleteAsync(run)).EnsureSuccessStatusCode().Dispose();

        await _client.WaitForBatchAsync(_batch);

        Assert.Contains("2 results: 0 from the last run, and 2 others", Assert.Single(_warnings), StringComparison.Ordinal);
    }

    [Fact]
    public void An_empty_filter_never_means_all_results()
    {
        Assert.Throws<ArgumentException>(() => _client.ConsumeAsync(new() { Batch = "" }));
        Assert.Throws<ArgumentException>(() => _client.ConsumeAsync(new() { Client = " " }));
    }

    [Fact]
    public async Task A_result_that_is_not_acknowledged_comes_back_and_is_named()
    {
        await _client.EnqueueManyAsync(Inputs(3), 1, InBatch);
        List<string> acknowledged = [];

        await foreach (Delivery delivery in _client.ConsumeAsync(new() { Batch = _batch, Lease = TimeSpan.FromSeconds(1) }))
        {
            if (delivery is { Job.Name: "0", Count: 1 })
            {
                continue;
            }

            await delivery.AcknowledgeAsync();
            acknowledged.Add(delivery.Job.Name!);
            if (acknowledged.Distinct().Count() == 3)
            {
                break;
            }
        }

        Assert.Contains("the result of 0 was not acknowledged, so it is delivered again.", _warnings);
        Assert.Contains("\"pulled\":3", await _node.Http.GetStringAsync($"/batches/{Uri.EscapeDataString(_batch)}"));
    }

    [Fact]
    public async Task A_loop_that_ends_releases_what_it_has_not_acknowledged()
    {
        string id = await _client.EnqueueAsync(new byte[1], 1, InBatch);
        var options = new ConsumeOptions { Batch = _batch, Lease = TimeSpan.FromHours(1) };

        Delivery first = await _client.ConsumeAsync(options).FirstAsync();
        Delivery second = await _client.ConsumeAsync(options).FirstAsync();

        Assert.Equal([(id, 1), (id, 2)], new[] { first, second }.Select(delivery => (delivery.Job.Id, delivery.Count)));
    }

    [Fact]
    public async Task The_callers_HttpClient_gives_the_address_and_outlives_the_client()
    {
        using (var client = new JobNodeClient(new JobNodeClientOptions { HttpClient = _node.Http, Token = "" }))
        {
            ClusterSummary status = await client.GetStatusAsync();
            Assert.Equal(new Uri(_node.Url).Authority, status.Leader);
            Assert.Equal(1, status.LiveNodes);
            Assert.NotEmpty(status.Description);
        }

        (await _node.Http.GetAsync("/livez")).EnsureSuccessStatusCode();
    }

    [Fact]
    public async Task A_reset_that_HttpClient_does_not_wrap_is_retried_too()
    {
        using var handler = new FirstConnectionIsReset();
        using var http = new HttpClient(handler) { BaseAddress = _node.Http.BaseAddress };
        using var client = new JobNodeClient(
            new JobNodeClientOptions { HttpClient = http, OnWarning = _warnings.Enqueue, TimeProvider = new LenientClock() });

        Assert.Equal(1, (await client.GetStatusAsync()).LiveNodes);
        Assert.StartsWith("no answer from", Assert.Single(_warnings));
    }

    [Fact]
    public async Task A_wrong_address_is_reported_at_once_and_fails_after_the_retry_timeout()
    {
        var time = new ManualClock();
        string address = $"127.0.0.1:{FreePorts.Take(1)[0]}";
        using var client = new JobNodeClient(new JobNodeClientOptions
        {
            Nodes = address,
            RetryTimeout = TimeSpan.FromMilliseconds(500),
            OnWarning = _warnings.Enqueue,
            TimeProvider = time,
        });

        Task<ClusterSummary> call = client.GetStatusAsync();
        await time.FireAsync(TimeSpan.FromMilliseconds(501));

        await AssertFailsAsync("unreachable", call);
        Assert.StartsWith($"no answer from {address}", Assert.Single(_warnings));
    }

    [Theory]
    [InlineData("JOBNODE_NODE=\"a, b:1\"", "http://a:5000/ http://b:1/", null)]
    [InlineData("JOBNODE_NODE=https://a/prefix;JOBNODE_TOKEN=Bearer abc", "https://a/prefix/", "abc")]
    [InlineData("JOBNODE_NODE=;JOBNODE_TOKEN=abc;JOBNODE_TOKEN_FILE=FILE", "http://127.0.0.1:5000/", "mine")]
    [InlineData("JOBNODE_NODE=10.0.0.1,http://b:1;JOBNODE_TOKEN=abc", "https://10.0.0.1:5000/ http://b:1/", "abc")]
    [InlineData("JOBNODE_NODE=127.0.0.1.a,::2;JOBNODE_TOKEN_FILE=FILE", "https://127.0.0.1.a:5000/ https://[::2]:5000/", "mine")]
    [InlineData("JOBNODE_NODE=LocalHost:1,127.9.9.9:1;JOBNODE_TOKEN=abc", "http://localhost:1/ http://127.9.9.9:1/", "abc")]
    [InlineData("JOBNODE_NODE=[::1]:1,a:1;JOBNODE_TOKEN=abc", "http://[::1]:1/ https://a:1/", "abc")]
    public void The_variables_of_the_command_line_are_the_defaults(string variables, string nodes, string? token)
    {
        File.WriteAllText(_file, "# a comment\r\n* pull\r\nmine pull ana\r\n", Encoding.Unicode);
        Dictionary<string, string> values = variables.Split(';').Select(pair => pair.Split('='))
            .ToDictionary(pair => pair[0], pair => pair[1].Replace("FILE", _file));

        ConnectionSettings settings = new OptionsParser(values.GetValueOrDefault, new()).Parse(new());

        Assert.Equal((nodes, token), (string.Join(' ', settings.Nodes), settings.Token));
    }

    [Theory]
    [InlineData("", "is not a node's address")]
    [InlineData("a:5000,b:port", "is not a node's address")]
    [InlineData("http://ana:secret@a", "cannot have a user or password")]
    public void A_bad_address_is_refused_without_quoting_a_password(string nodes, string advice)
    {
        string message = Assert.Throws<ArgumentException>(() => new JobNodeClient(nodes)).Message;

        Assert.Contains(advice, message);
        Assert.DoesNotContain("secret", message);
    }

    private static IEnumerable<JobInput> Inputs(int count) => Enumerable.Range(0, count)
        .Select(number => number.ToString(CultureInfo.InvariantCulture))
        .Select(text => JobInput.FromBytes(Encoding.UTF8.GetBytes(text), text));

    private static async Task AssertFailsAsync(string kind, Task call) =>
        Assert.Equal(kind, (await Assert.ThrowsAsync<JobNodeException>(() => call)).Kind);

    private sealed class FirstConnectionIsReset() : DelegatingHandler(new SocketsHttpHandler())
    {
        private int _requests;

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Interlocked.Increment(ref _requests) == 1
                ? throw new SocketException((int)SocketError.NotConnected)
                : base.SendAsync(request, cancellationToken);
    }

    private sealed class FailingHandler : HttpMessageHandler
    {
        public TaskCompletionSource MayFail { get; } = new();

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await MayFail.Task;
            throw new InvalidOperationException();
        }
    }
}
