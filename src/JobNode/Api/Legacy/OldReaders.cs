// Needed for clients up to 0.17 that read GET /results.
namespace JobNode.Api.Legacy;

/// <summary>
/// These clients do not know the field "complete", and take a list without senders or missing results for complete. A list that
/// changed between two pages therefore names a sender, which makes them fail instead of printing some files twice.
/// </summary>
internal static class OldReaders
{
    /// <summary>They print it as "CLIENT is still sending SOURCE".</summary>
    public static SenderView PlaceholderSender(string? client) =>
        new(client ?? "a client", "files, which changed the list while it was read", Files: 0, Stopped: false);
}
