using System.Runtime.CompilerServices;

namespace JobNode.Tests.Support;

/// <summary>Nodes in this process log to its console. That goes to <c>artifacts/test-nodes.log</c>.</summary>
internal static class NodeLog
{
    [ModuleInitializer]
    internal static void Capture()
    {
        string folder = Directory.CreateDirectory(Repository.PathOf("artifacts")).FullName;
        var file = new FileStream($"{folder}/test-nodes.log", FileMode.Create, FileAccess.Write, FileShare.ReadWrite);
        Console.SetOut(new StreamWriter(file) { AutoFlush = true });
    }
}
