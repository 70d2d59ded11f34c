namespace JobNode.Protocol;

internal sealed partial class Command
{
    /// <summary>The job of a command that enqueues one; otherwise null.</summary>
    public Job? NewJob => EnqueueFile ?? EnqueueWithHash ?? EnqueueWithProof ?? Enqueue;

    /// <summary>The job of a command that enqueues one, or the settings of its files; otherwise null.</summary>
    public Job? NewJobSettings => NewJob ?? EnqueueFiles?.Settings;

    public bool AddsSender => (BeginSending ?? BeginRun ?? AddSender) is not null;

    /// <summary>One, or the number of files. An enqueue thus weighs as much as it has jobs.</summary>
    public int Weight => EnqueueFiles?.Count ?? 1;

    /// <summary>Counts commands towards the limit of an entry or a message.</summary>
    public static int WeightOf(IReadOnlyList<Command> commands)
    {
        int weight = 0;
        for (int i = 0; i < commands.Count; i++)
        {
            weight += commands[i].Weight;
        }

        return weight;
    }
}
