using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft;

public sealed class LogInvariantTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    public static TheoryData<string> Invariants => [.. Violations.Keys];

    /// <summary>Each runs on a log with one uncommitted entry, after a vote in term 2.</summary>
    private static Dictionary<string, Action<RaftLog>> Violations => new()
    {
        ["the term never decreases"] = log => log.ChangeTerm(1, keepsVote: false),
        ["a node votes at most once per term"] = log => _ = log.VoteAsync(2, [2]),
        ["terms never decrease along the log"] = log => log.Add(2, term: 1, isConfiguration: false, []),
        ["appliedIndex <= commitIndex"] = log => log.AppliedIndex = 1,
        ["only applied entries are compacted"] = log => log.DeleteBefore(2),
    };

    [Theory]
    [MemberData(nameof(Invariants))]
    public async Task A_violation_fails_the_log(string invariant)
    {
        await using LogUnderTest node = await LogUnderTest.OpenAsync(_root);
        await node.Log.VoteAsync(2, [1]);
        await node.AppendAsync(1, 2);

        Assert.Throws<LogFailedException>(() => Violations[invariant](node.Log));

        Assert.EndsWith(invariant, node.Log.Failure?.Message);
    }

    public void Dispose() => _root.Dispose();
}
