using System.Text.Json;
using JobNode.Harness;
using JobNode.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Support;

/// <summary>Scripts a <see cref="FakeNode"/> that holds the results 1 to count and supports leases.</summary>
internal sealed class FakeResults(int count)
{
    private readonly Result[] _all = [.. Enumerable.Range(1, count).Select(number => new Result($"{number}"))];
    private readonly List<string> _acknowledged = [];

    /// <summary>How many leases of each result have expired before the test.</summary>
    public int Expiries { get; init; }

    /// <summary>The lease clock. No lease expires unless the test advances it.</summary>
    public FakeTimeProvider Time { get; init; } = new();

    /// <summary>The number of pulls that returned results already held under their key.</summary>
    public int Renewals
    {
        get
        {
            lock (_all)
            {
                return field;
            }
        }

        private set;
    }

    /// <summary>The number of results that were handed back.</summary>
    public int Nacks { get; private set; }

    /// <summary>In request order.</summary>
    public IReadOnlyList<string> Acknowledged
    {
        get
        {
            lock (_all)
            {
                return [.. _acknowledged];
            }
        }
    }

    public string Answer(HttpContext http)
    {
        if (http.Request.Path == "/ack")
        {
            return Acknowledge(ReadIds(http));
        }

        string key = http.Request.Headers["Idempotency-Key"]!;
        if (http.Request.Path == "/nack")
        {
            return Nack(ReadIds(http), key, TimeOf(http, "delay"));
        }

        int top = int.Parse(http.Request.Query["top"]!);
        TimeSpan? lease = TimeOf(http, "lease");
        TimeSpan wait = TimeOf(http, "wait") ?? default;
        long end = Environment.TickCount64 + (long)wait.TotalMilliseconds;
        IReadOnlyList<Result> found;
        while ((found = Pull(top, key, lease)).Count == 0 && Environment.TickCount64 < end
            && !http.RequestAborted.IsCancellationRequested)
        {
            RealTime.Sleep(10);
        }

        string flags = ",\"canNack\":true" + (Expiries > 0 ? ",\"leaseExpired\":true" : "");
        return $"[{string.Join(',', found.Select(result =>
            $"{{\"id\":\"{result.Id}\",\"result\":\"ab\",\"iterations\":3,\"completedAt\":\"now\",\"name\":\"it's {result.Id}\""
            + $"{(lease is null ? "" : $",\"deliveries\":{result.Deliveries + Expiries}{flags}")}}}"))}]";
    }

    /// <summary>Without a lease, consumes the results permanently.</summary>
    public IReadOnlyList<Result> Pull(int top, string key, TimeSpan? lease)
    {
        lock (_all)
        {
            long now = Time.GetUtcNow().ToUnixTimeMilliseconds();
            bool IsLeased(Result result) => result.LeasedUntil > now;
            Result[] known = [.. _all.Where(result => result.Key == key)];
            Result[] found = known.Length > 0
                ? [.. known.Where(result => IsLeased(result) && result.IsGone == lease is null)]
                : [.. _all.Where(result => !IsLeased(result)).Take(top)];
            Renewals += known.Length > 0 && found.Length > 0 ? 1 : 0;
            foreach (Result result in found)
            {
                result.Deliveries += known.Length > 0 ? 0 : 1;
                result.Key = key;
                result.LeasedUntil = lease is null ? Result.ForEver : now + (long)lease.Value.TotalMilliseconds;
            }

            return found;
        }
    }

    private string Acknowledge(string[] ids)
    {
        lock (_all)
        {
            Result[] done = [.. _all.Where(result => ids.Contains(result.Id) && !result.IsGone)];
            Array.ForEach(done, result => result.LeasedUntil = Result.ForEver);
            _acknowledged.AddRange(done.Select(result => result.Id));
            return JsonSerializer.Serialize(done.Select(result => result.Id));
        }
    }

    private string Nack(string[] ids, string key, TimeSpan? delay)
    {
        lock (_all)
        {
            Result[] held = [.. _all.Where(result => ids.Contains(result.Id) && result.Key == key && !result.IsGone)];
            foreach (Result result in held)
            {
                result.Key = null;
                result.LeasedUntil = (Time.GetUtcNow() + delay.GetValueOrDefault()).ToUnixTimeMilliseconds();
                result.Deliveries -= delay is null ? 1 : 0;
            }

            Nacks += held.Length;
            return JsonSerializer.Serialize(held.Select(result => result.Id));
        }
    }

    private static string[] ReadIds(HttpContext http) =>
        JsonSerializer.Deserialize<string[]>(new StreamReader(http.Request.Body).ReadToEnd())!;

    private static TimeSpan? TimeOf(HttpContext http, string parameter) =>
        InputParser.TryParseDuration(http.Request.Query[parameter].ToString(), needsUnit: false, out TimeSpan time, out _)
            ? time
            : null;

    internal sealed class Result(string id)
    {
        public const long ForEver = long.MaxValue;

        public string Id => id;

        public string? Key { get; set; }

        public int Deliveries { get; set; }

        public long LeasedUntil { get; set; }

        public bool IsGone => LeasedUntil == ForEver;
    }
}
