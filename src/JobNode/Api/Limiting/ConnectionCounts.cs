using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Api.Limiting;

/// <summary>How many connections a port accepts, how many of them one address may have, and how many may carry an upload.
/// </summary>
internal sealed record ConnectionCounts(int Total, int PerAddress, int Uploads)
{
    /// <summary>The cluster port's limit, and the highest default of the API port.</summary>
    public static int Ceiling => (int)Math.Min(MemoryShares.MaxConnections, ResourceLimits.OpenFiles / 3);

    /// <summary>
    /// One address gets a quarter, but up to half where that is needed for the 1,024 that clients count on. All of those may be
    /// uploads, so there is room for an eighth more, or one address could shut out the others.
    /// </summary>
    public static ConnectionCounts Of(int total, MemoryShares memory)
    {
        int perAddress = Math.Max(total / 4, Math.Min(1024, total / 2));
        return new(total, perAddress, (int)Math.Clamp(memory.Uploads, perAddress * 9 / 8, total));
    }

    /// <summary>
    /// Other connections are cheap, so a node gets about twice as many as uploads: 2,048 in a container of 512 MiB. With TLS it
    /// gets no more: each connection then takes 75 KiB outside the heap, which may fill three quarters of a container.
    /// </summary>
    public static ConnectionCounts DefaultFor(MemoryShares memory, bool hasTls)
    {
        ConnectionCounts plain = Of((int)Math.Min(2 * memory.Uploads, Ceiling), memory);
        return hasTls ? plain with { Total = plain.Uploads } : plain;
    }
}
