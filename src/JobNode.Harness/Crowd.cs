using System.Collections.Concurrent;
using System.IO.Compression;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace JobNode.Harness;

/// <summary>
/// Clients on slow links, whose requests are valid and large. A node may delay or refuse them, but must answer each.
/// </summary>
/// <param name="from">Their address, which decides whose quota their jobs use.</param>
/// <param name="settings">The query of the jobs that they send.</param>
/// <param name="listing">The path of a large answer.</param>
internal sealed class Crowd(IPAddress from, string settings, string listing)
{
    /// <summary>A listing that began with 200 and broke off, as when a node loses the leader whose answer it relays.</summary>
    public const string AbortedListing = "aborted listing";

    private const int SliceBytes = 64 << 10;

    /// <summary>Shorter than an upload, so all hold memory together. Arriving at once, they would use up a small machine's CPU,
    /// and the nodes would hold elections.</summary>
    private const int ArrivalMs = 2_500;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);
    private static readonly byte[] LongLine = Encoding.ASCII.GetBytes($"{{\"data\":\"{new string('A', 5_000_000)}\"}}\n");
    private static readonly byte[] CompressedLine = Compress(LongLine);
    private static readonly byte[] Form = Encoding.ASCII.GetBytes($"data={new string('a', 900_000)}");

    private readonly ConcurrentDictionary<string, int> _answers = new();

    /// <summary>The number of requests by their status. Those that got none count as "broken".</summary>
    public IReadOnlyDictionary<string, int> Answers => _answers;

    /// <summary>Makes twelve overlapping requests per unit of size. Their bodies add up to 14 MB per unit.</summary>
    public Task VisitAsync(IPEndPoint node, int size)
    {
        const string UrlEncoded = "Content-Type: application/x-www-form-urlencoded\r\n";
        (int Count, Func<Task> Call)[] kinds =
        [
            (1, () => CallAsync(node, $"POST /jobs?{settings}", "", LongLine, pauseMs: 40)),
            (1, () => CallAsync(node, $"POST /jobs?{settings}", "Content-Encoding: gzip\r\n", CompressedLine, pauseMs: 0)),
            (4, () => CallAsync(node, $"POST /enqueue?{settings}", UrlEncoded, Form, pauseMs: 200)),
            (4, () => CallAsync(node, $"GET {listing}", "", [], pauseMs: 50)),
            (2, () => CallAsync(node, "GET /openapi.json", "", [], pauseMs: 50)),
        ];
        return Task.WhenAll(kinds.SelectMany(kind => Enumerable.Range(0, size * kind.Count).Select(async index =>
        {
            await RealTime.DelayAsync(ArrivalMs * index / (size * kind.Count));
            await kind.Call();
        })));
    }

    public override string ToString() =>
        string.Join(", ", _answers.OrderBy(answer => answer.Key).Select(answer => $"{answer.Key}: {answer.Value:N0}"));

    private static byte[] Compress(byte[] bytes)
    {
        using var compressed = new MemoryStream();
        using (var gzip = new GZipStream(compressed, CompressionLevel.Fastest))
        {
            gzip.Write(bytes);
        }

        return compressed.ToArray();
    }

    private async Task CallAsync(IPEndPoint node, string request, string headers, byte[] body, int pauseMs)
    {
        using var timeout = new CancellationTokenSource(Timeout, TimeProvider.System);
        using var socket = new Socket(from.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        socket.ReceiveBufferSize = SliceBytes / 2;
        socket.Bind(new IPEndPoint(from, 0));
        string status = "broken";
        try
        {
            await socket.ConnectAsync(node, timeout.Token);
            await using var stream = new NetworkStream(socket);
            string head = $"{request} HTTP/1.1\r\nHost: {node}\r\nConnection: close\r\nContent-Length: {body.Length}\r\n";
            await stream.WriteAsync(Encoding.ASCII.GetBytes($"{head}{headers}\r\n"), timeout.Token);
            for (int start = 0; start < body.Length; start += SliceBytes)
            {
                await stream.WriteAsync(body.AsMemory(start, Math.Min(SliceBytes, body.Length - start)), timeout.Token);
                await RealTime.DelayAsync(pauseMs);
            }

            byte[] answer = new byte[SliceBytes];
            await stream.ReadExactlyAsync(answer.AsMemory(0, "HTTP/1.1 200".Length), timeout.Token);
            string code = Encoding.ASCII.GetString(answer, "HTTP/1.1 ".Length, 3);
            if (request == $"GET {listing}" && code == "200")
            {
                status = AbortedListing;
            }

            while (await stream.ReadAsync(answer, timeout.Token) > 0)
            {
                await RealTime.DelayAsync(pauseMs);
            }

            status = code;
        }
        catch (Exception error) when (error is IOException or SocketException or OperationCanceledException)
        {
            // It counts as broken or aborted.
        }

        _answers.AddOrUpdate(status, 1, (_, count) => count + 1);
    }
}
