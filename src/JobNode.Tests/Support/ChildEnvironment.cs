using System.Runtime.CompilerServices;

namespace JobNode.Tests.Support;

/// <summary>Sets the environment that the tests' child processes inherit.</summary>
internal static class ChildEnvironment
{
    [ModuleInitializer]
    internal static void Prepare()
    {
        // The settings in tests.runsettings are for this process. The binary under test would obey them too.
        Environment.SetEnvironmentVariable("DOTNET_GCgen0size", null);
        Environment.SetEnvironmentVariable("DOTNET_EnableWriteXorExecute", null);
        Environment.SetEnvironmentVariable("DOTNET_TC_CallCountThreshold", null);

        // The tests install only local packages, so npm need not call its registry. Node.js then needs no extra CAs, which take
        // longer to load than all the rest of its start.
        Environment.SetEnvironmentVariable("npm_config_audit", "false");
        Environment.SetEnvironmentVariable("npm_config_update_notifier", "false");
        Environment.SetEnvironmentVariable("NODE_EXTRA_CA_CERTS", null);

        // Python compiles the client once for all tests, and keeps the bytecode out of the source tree.
        Environment.SetEnvironmentVariable("PYTHONDONTWRITEBYTECODE", null);
        Environment.SetEnvironmentVariable("PYTHONPYCACHEPREFIX", Repository.PathOf("artifacts/pycache"));
    }
}
