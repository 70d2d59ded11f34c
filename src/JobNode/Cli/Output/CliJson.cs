using System.Text.Json;
using System.Text.Json.Serialization;
using JobNode.Hashing.Diagnostics;

namespace JobNode.Cli.Output;

/// <summary>One line of <c>enqueue --json</c>. <c>Sent</c> is false if the cluster already had the job.</summary>
internal sealed record SentFile(
    string File,
    string Id,
    bool Sent,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Result = null);

/// <summary>
/// Output of <c>verify --json</c>. <c>Result</c> is the expected result, or the proof's. For an invalid proof, <c>Error</c> is
/// set instead of <c>Computed</c>, and <c>Piece</c> is the first wrong piece, counted from 1, if that is the error.
/// <c>Lines</c> has the lines of a list that were used, such as "2-10,12".
/// </summary>
internal sealed record VerifiedFile(
    string File,
    string? Id,
    ulong Iterations,
    string? Result,
    string? Computed,
    bool Equal,
    string? Hash = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Error = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] int? Piece = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Lines = null);

/// <summary>
/// Output of <c>extend --json</c>. <c>Seconds</c> is the time that the iterations prove, and <c>Gain</c> counts those that the
/// run has added. <c>Id</c> is the job that continues the proof, or null.
/// </summary>
internal sealed record ExtendedProof(string Proof, ulong Iterations, double Seconds, ulong Gain, bool Finished, string? Id);

/// <summary>
/// Output of <c>backup --json</c>. <c>Index</c> is the last log entry included; equal states have equal digests.
/// </summary>
internal sealed record SavedBackup(string File, long Bytes, long? Index, string? Digest, int? Jobs, string? Cluster);

/// <summary>Output of <c>burnin --json</c>.</summary>
internal sealed record BurnInReport(double Seconds, IReadOnlyList<TestedCore> Cores, IReadOnlyList<TestedGpu> Gpus);

/// <summary>Output of <c>certs --json</c>: the paths of the new files.</summary>
internal sealed record CreatedCertificate(string Certificate, string Key);

/// <summary>Output of <c>init --json</c>. The invitations are null if the cluster already existed.</summary>
internal sealed record FoundedCluster(string Detail, string? Node, string? Client);

/// <summary>Output of <c>version --json</c>.</summary>
internal sealed record ProgramVersion(string Version, string Runtime);

/// <summary>JSON types used only by the CLI.</summary>
[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(SentFile))]
[JsonSerializable(typeof(VerifiedFile))]
[JsonSerializable(typeof(ExtendedProof))]
[JsonSerializable(typeof(SavedBackup))]
[JsonSerializable(typeof(BurnInReport))]
[JsonSerializable(typeof(CreatedCertificate))]
[JsonSerializable(typeof(FoundedCluster))]
[JsonSerializable(typeof(ProgramVersion))]
[JsonSerializable(typeof(HashBenchmarkReport))]
internal sealed partial class CliJson : JsonSerializerContext;
