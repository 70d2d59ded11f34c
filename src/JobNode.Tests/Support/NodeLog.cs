using System.Runtime.CompilerServices;

namespace JobNode.Tests.Support;

/// <summary>Redirects the console, to which in-process nodes log, to <c>artifacts/test-nodes.log</c>.</summary>
internal static class NodeLog
{
    [ModuleInitializer]
    internal static void Capture()
    {
        string directory = Directory.CreateDirectory(Repository.PathOf("artifacts")).FullName;
        var file = new FileStream($"{directory}/test-nodes.log", FileMode.Create, FileAccess.Write, FileShare.ReadWrite);
        Console.SetOut(new StreamWriter(file) { AutoFlush = true });
    }
}
