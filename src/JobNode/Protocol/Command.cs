namespace JobNode.Protocol;

internal sealed partial class Command
{
    /// <summary>The job of a command that enqueues one; otherwise null.</summary>
    public Job? NewJob => EnqueueFile ?? EnqueueWithHash ?? EnqueueWithProof ?? Enqueue;

    /// <summary>The job of a command that enqueues one, or the settings of its files; otherwise null.</summary>
    public Job? NewJobSettings => NewJob ?? EnqueueFiles?.Settings;

    public bool AddsSender => (BeginSending ?? BeginRun ?? AddSender) is not null;

    /// <summary>Counts commands towards the limit of an entry or a message. Each of many files counts as one.</summary>
    public static int WeightOf(IReadOnlyList<Command> commands)
    {
        int weight = 0;
        for (int i = 0; i < commands.Count; i++)
        {
            weight += commands[i].EnqueueFiles?.Count ?? 1;
        }

        return weight;
    }
}
