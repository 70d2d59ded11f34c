namespace JobNode.Chaos.Checking;

internal enum OpKind
{
    /// <summary>A job was accepted.</summary>
    Enqueue = 0,

    /// <summary>The state of a job was read.</summary>
    Read = 1,

    /// <summary>Results were pulled, for good or with a lease.</summary>
    Pull = 2,

    /// <summary>Results were acknowledged.</summary>
    Acknowledge = 3,
}

/// <summary>A call that a client made, and how it was answered. All times are in seconds of the same clock.</summary>
/// <param name="Kind">What it did.</param>
/// <param name="Begin">When it was sent.</param>
/// <param name="End">When the answer arrived. Infinite if none did: the call may have taken effect at any time since
/// <paramref name="Begin"/>, or never.</param>
internal sealed record ClientOp(OpKind Kind, double Begin, double End)
{
    /// <summary>Begins the keys of pulls whose first answer is final, even an empty one.</summary>
    public const string OncePrefix = "once:";

    /// <summary>The jobs in the answer, in their order, or if there was none, those in the call.</summary>
    public IReadOnlyList<string> Jobs { get; init; } = [];

    /// <summary>The idempotency key of a pull or an acknowledgement.</summary>
    public string Key { get; init; } = "";

    /// <summary>The batch that the new job is in, or that was pulled from.</summary>
    public string Batch { get; init; } = "";

    /// <summary>Whether the job, which was sent or read, is known to have a result.</summary>
    public bool HasResult { get; init; }

    /// <summary>How many results were pulled at most.</summary>
    public int Top { get; init; } = int.MaxValue;

    /// <summary>For how many seconds the pull should wait for a result.</summary>
    public double Wait { get; init; }

    /// <summary>For how many seconds its results are leased. Infinite if they were pulled for good.</summary>
    public double Lease { get; init; } = double.PositiveInfinity;

    /// <summary>Whether a proxy sent it after its client had lost the connection. No client sees its answer.</summary>
    public bool IsLateDuplicate { get; init; }

    public bool IsCompleted => double.IsFinite(End);

    public override string ToString() => $"{Kind} {Key} ({Begin:F3} to {End:F3} s)";
}
