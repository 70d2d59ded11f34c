namespace JobNode.Tests.Mistakes;

/// <summary>How a mistake shows on a node that does not serve.</summary>
/// <param name="Conditions">If it runs, it must have one of these.</param>
/// <param name="Errors">If it has exited, its output must have one of these.</param>
internal sealed record Symptom(string[] Conditions, string[] Errors)
{
    public static Symptom None { get; } = new([], []);

    public static Symptom Of(params string[] conditions) => new(conditions, []);

    public static Symptom Exit(params string[] errors) => new([], errors);

    public bool IsShownBy(NodeView view) =>
        view.State == NodeState.Exited ? Errors.Any(view.Reason.Contains) : Conditions.Contains(view.Condition);

    public override string ToString() =>
        string.Join(" or ", Conditions.Concat(Errors.Select(error => $"an exit with '{error}'")).DefaultIfEmpty("no fault"));
}
