using System.CommandLine;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing;

namespace JobNode.Cli.Files;

/// <summary>The flags of <c>jobnode enqueue</c> that describe its jobs.</summary>
internal sealed record JobOptions(
    ulong Iterations, HashFunction Function, int Priority, string? Batch, bool HasProof, string? Key, bool IsAgain)
{
    /// <summary>Distinguishes this run's jobs from all others, if they are not identified by their paths.</summary>
    private readonly string _runKey = ApiClient.NewKey();

    /// <summary>The settings as query parameters. Defaults are left out, because older nodes may not know them.</summary>
    public string Query => $"iterations={Iterations}&priority={Priority}&batch={Uri.EscapeDataString(Batch ?? "")}"
        + $"{(HasProof ? "&proof=true" : "")}{ApiClient.HashParameter(Function)}";

    public static JobOptions Of(ParseResult parsed) => new(
        parsed.GetValue<ulong?>("--iterations")!.Value,
        parsed.Function,
        parsed.GetValue<int?>("--priority") ?? 0,
        parsed.GetValue<string>("--batch") is { Length: > 0 } batch ? batch : null,
        parsed.GetValue<bool>("--proof"),
        parsed.GetValue<string>("--idempotency-key"),
        parsed.GetValue<bool>("--again"));

    /// <summary>Returns the idempotency key of a file's job, or null if its path and content identify it.</summary>
    public string? KeyOf(InputFile file, int index) => Key ?? (IsAgain || file.IsStream ? $"{_runKey}-{index}" : null);
}
