using System.Runtime.CompilerServices;

namespace JobNode.Tests.Support;

/// <summary>The settings in <c>tests.runsettings</c> are for this process. The binary under test would obey them too.</summary>
internal static class ChildEnvironment
{
    [ModuleInitializer]
    internal static void Clean()
    {
        Environment.SetEnvironmentVariable("DOTNET_GCgen0size", null);
        Environment.SetEnvironmentVariable("DOTNET_EnableWriteXorExecute", null);
    }
}
