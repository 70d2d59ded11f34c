namespace JobNode.Tests.Clients;

/// <summary>Runs one operation with a new client of one kind, as a user's program would.</summary>
/// <remarks>The client must keep retrying for minutes of real time, so that a busy machine fails no scenario.</remarks>
internal delegate Task<ClientOutcome> ClientDriver(ClientSetup setup, ClientOperation operation);

/// <param name="Nodes">The value of JOBNODE_NODE.</param>
/// <param name="TokenFile">The value of JOBNODE_TOKEN_FILE.</param>
/// <param name="Pace">How the client's clock runs.</param>
internal sealed record ClientSetup(string Nodes, string TokenFile, Pace Pace);

internal enum Pace
{
    /// <summary>No delay is shorter than the client means it to be.</summary>
    Real,

    /// <summary>Delays of about a second or less take a tenth of their time. No timeout is shorter than usual.</summary>
    QuickRetries,

    /// <summary>
    /// Besides, the clock runs 30 times as fast, and so does any delay or timeout of ten seconds or more. Probes keep their time.
    /// </summary>
    Hurried,
}

/// <param name="Succeeded">False if the client threw an error, or reported one.</param>
/// <param name="Messages">Its warnings and errors.</param>
internal sealed record ClientOutcome(bool Succeeded, string Messages);

/// <summary>What a driver is to do. New jobs have one iteration.</summary>
internal abstract record ClientOperation
{
    /// <summary>Sends the files of a folder in bulk, to a batch that has the folder's name.</summary>
    public sealed record EnqueueFolder(string Path, string Batch) : ClientOperation;

    public sealed record EnqueueOne(string Path, string Batch) : ClientOperation;

    public sealed record Wait(string Id) : ClientOperation;

    /// <summary>Leases and acknowledges results, until it has had this many.</summary>
    public sealed record Consume(int Count, string Batch) : ClientOperation;

    public sealed record Status : ClientOperation;
}
