namespace JobNode.Protocol;

internal sealed partial class FileJobs
{
    public int Count => Names.Count;
}
