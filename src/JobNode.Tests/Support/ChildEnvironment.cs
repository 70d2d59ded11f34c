using System.Runtime.CompilerServices;

namespace JobNode.Tests.Support;

/// <summary>The GC setting in <c>tests.runsettings</c> is for this process. The binary under test would obey it too.</summary>
internal static class ChildEnvironment
{
    [ModuleInitializer]
    internal static void Clean() => Environment.SetEnvironmentVariable("DOTNET_GCgen0size", null);
}
