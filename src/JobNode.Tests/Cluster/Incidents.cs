namespace JobNode.Tests.Cluster;

/// <summary>
/// The restarts, exits and failed background checks in one cluster. Nodes recover from these by themselves, and a test waits
/// through that, so it would pass although a service has thrown. It therefore fails for each one that it has not declared.
/// </summary>
internal sealed class Incidents
{
    /// <summary>The cause of the restart with which a removed voter returns as a worker.</summary>
    public const string Removed = "the cluster removed this voter";

    /// <summary>The cause of an orderly exit.</summary>
    public const string ShutDown = "it was shut down";

    /// <summary>Guards both lists.</summary>
    private readonly Lock _lock = new();
    private readonly List<(int Node, string Text)> _seen = [];
    private readonly List<(int? Node, string Cause)> _allowed = [];

    public void Add(int node, string text)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _seen.Add((node, text));
    }

    /// <summary>Declares any number of incidents, past or future.</summary>
    /// <param name="cause">A part of their message.</param>
    /// <param name="node">Their node, or null for any.</param>
    public void Allow(string cause, int? node = null)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _allowed.Add((node, cause));
    }

    /// <summary>Declares the node's latest incident, for which the test has waited.</summary>
    public void AcceptLatest(int node)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_seen.FindLastIndex(incident => incident.Node == node) is >= 0 and var latest)
        {
            _seen.RemoveAt(latest);
        }
    }

    /// <summary>Reports each incident only once, so that disposing of the cluster does not replace an earlier failure.</summary>
    public void AssertAllDeclared()
    {
        using Lock.Scope scope = _lock.EnterScope();
        string[] undeclared = [.. _seen.Where(seen => !IsAllowed(seen)).Select(seen => $"node {seen.Node} {seen.Text}")];
        _seen.Clear();
        Assert.True(undeclared.Length == 0, $"Not declared with Incidents.Allow: {string.Join('\n', undeclared)}");
    }

    private bool IsAllowed((int Node, string Text) incident) => _allowed.Exists(allowed =>
        (allowed.Node ?? incident.Node) == incident.Node && incident.Text.Contains(allowed.Cause, StringComparison.Ordinal));
}
