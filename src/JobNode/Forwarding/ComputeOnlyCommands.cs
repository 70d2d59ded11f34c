using System.Runtime.CompilerServices;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Collections;
using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using Kind = JobNode.Protocol.Command.KindOneofCase;

namespace JobNode.Forwarding;

/// <summary>
/// Lists what a node with a compute-only certificate may propose: the commands of the routes that it serves itself, its
/// quarantines and its probe. It forwards all other requests to the leader, which checks their tokens.
/// </summary>
/// <remarks>
/// The state machine asserts that its commands were validated. One that was not would fail every voter, and again on each replay
/// of the log. So the leader repeats the checks that an honest node has made.
/// </remarks>
internal static class ComputeOnlyCommands
{
    /// <summary>
    /// The node ID in a probe, the command with which a node tests that it can commit. A probe releases this ID from quarantine,
    /// which is a no-op because no node has it.
    /// </summary>
    public const string Probe = "probe";

    public const int MaxClientLength = 1_024;

    private const int MaxQuarantineBytes = 4_096;
    private const int MaxNodeIdLength = 16;
    private const int KeyBytes = 16;

    /// <summary>Whether the leader may log a command from a compute-only node.</summary>
    /// <param name="command">What the node has proposed.</param>
    /// <param name="protocol">The log protocol that all voters support, as far as the leader knows yet. A command that requires a
    /// newer one would stop an older voter.</param>
    public static bool Allows(Command command, uint protocol)
    {
        // A new leader may not know the voters' versions yet, but logs nothing below the floor.
        uint supported = Math.Max(protocol, LogProtocol.Oldest);
        return IsValid(command)
            && IsClient(command.Caller)
            && Math.Max(command.Protocol, LogProtocol.RequiredBy(command)) <= supported;
    }

    private static bool IsValid(Command command) => command.KindCase switch
    {
        Kind.Enqueue or Kind.EnqueueWithProof => IsValid(command.NewJob!) && !command.NewJob!.IsSecret,
        Kind.EnqueueWithHash or Kind.EnqueueFile => IsValid(command.NewJob!),
        Kind.EnqueueFiles => IsValid(command.EnqueueFiles),
        Kind.Cancel => IsKeyOrEmpty(command.Cancel),
        Kind.Pull => IsValid(command.Pull),
        Kind.Lease => command.Lease is { DurationMs: >= 1 and <= Limits.MaxLeaseMs, Pull: { } pull } && IsValid(pull),
        Kind.Acknowledgement => IsValid(command.Acknowledgement),
        Kind.Nack => IsValid(command.Nack),
        Kind.NackAhead => IsValid(command.NackAhead),
        Kind.Quarantine => IsValid(command.Quarantine),
        Kind.Release => command.Release == Probe,
        _ => false,
    };

    private static bool IsValid(Job job) => HasValidSettings(job)
        && job is { Digest.Length: Digest512.SizeBytes, Result.Length: 0 or Digest512.SizeBytes }
        && IsKey(job.Id)
        && IsKeyOrEmpty(job.Key)
        && job.OldKeys.All(IsKeyOrEmpty)
        && IsName(job.Name);

    private static bool IsValid(FileJobs files) => files is { Count: >= 1 and <= Limits.MaxJobsPerCommand, Settings: not null }
        && HasValidSettings(files.Settings)
        && files.Rows.Length == files.Count * Unsafe.SizeOf<JobRow>()
        && Enumerable.Range(0, files.Count).All(i => files.RowAt(i).Id != UInt128.Zero && IsName(files.Names[i]));

    private static bool IsValid(Pull pull) => pull.Top is >= 1 and <= Limits.MaxJobsPerCommand
        && IsKey(pull.Key)
        && IsKeyOrEmpty(pull.BatchKey)
        && pull.OldKeys.All(IsKeyOrEmpty)
        && pull.OldBatchKeys.All(IsKeyOrEmpty)
        && IsClient(pull.Client?.Name);

    private static bool IsValid(Acknowledgement ack) => IsKey(ack.Key) && AreJobs(ack.Jobs) && IsClient(ack.Client?.Name);

    /// <summary>The ID appears in a suggested command, and must fit into the path that releases it.</summary>
    private static bool IsValid(Quarantine quarantine) => quarantine.CalculateSize() <= MaxQuarantineBytes
        && quarantine.Node.Length is > 0 and <= MaxNodeIdLength
        && quarantine.Node.All(char.IsAsciiLetterOrDigit);

    private static bool IsValid(Nack nack) => IsKey(nack.Key) && AreJobs(nack.Jobs) && nack.DelayMs <= Limits.MaxLeaseMs;

    private static bool HasValidSettings(Job job) =>
        job is { Iterations: >= 1 and <= Limits.MaxIterations, Priority: <= Limits.MaxPriority, Client: < ClientBuckets.Count }
        && Enum.IsDefined(job.Hash)
        && IsKeyOrEmpty(job.Run)
        && IsKeyOrEmpty(job.BatchKey)
        && IsName(job.Batch)
        && IsClient(job.ClientName);

    /// <summary>
    /// Validates the job IDs of an ack or a nack. An empty ID is allowed, because a client may send the all-zero UUID, which is
    /// encoded as no bytes.
    /// </summary>
    private static bool AreJobs(RepeatedField<ByteString> ids) =>
        ids.Count is >= 1 and <= Limits.MaxJobsPerCommand && ids.All(IsKeyOrEmpty);

    private static bool IsKey(ByteString key) => key.Length == KeyBytes && key.ToUInt128() != UInt128.Zero;

    private static bool IsKeyOrEmpty(ByteString key) => key.IsEmpty || IsKey(key);

    private static bool IsName(string name) => Encoding.UTF8.GetByteCount(name) <= Limits.MaxNameBytes;

    private static bool IsClient(string? name) => name is null or { Length: <= MaxClientLength };
}
