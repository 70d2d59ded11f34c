using System.Net;

[assembly: AssemblyFixture(typeof(JobNode.Tests.Support.ChildEnvironment))]

namespace JobNode.Tests.Support;

/// <summary>Sets the environment of the tests, which their child processes inherit.</summary>
public sealed class ChildEnvironment
{
    public ChildEnvironment()
    {
        // Properties/launchSettings.json sets these for this process, in hexadecimal. The binary under test would obey them too.
        // - Generation 0 has 128 MB, because each collection stops all nodes until every busy thread has had a core.
        // - The tests compile much code that runs once, and would remap each piece of it to make it executable.
        // - After the default of 30 calls, optimizing a method usually costs more than it saves.
        Environment.SetEnvironmentVariable("DOTNET_GCgen0size", null);
        Environment.SetEnvironmentVariable("DOTNET_EnableWriteXorExecute", null);
        Environment.SetEnvironmentVariable("DOTNET_TC_CallCountThreshold", null);

        // The tests install only local packages, so npm need not call its registry. Node.js then needs no extra CAs, which take
        // longer to load than all the rest of its start.
        Environment.SetEnvironmentVariable("npm_config_audit", "false");
        Environment.SetEnvironmentVariable("npm_config_update_notifier", "false");
        Environment.SetEnvironmentVariable("NODE_EXTRA_CA_CERTS", null);

        // .NET and curl send even requests for loopback to the proxy that http_proxy names. A child may need it for other hosts.
        // This also hides the proxy from the product, so MainJobTests gives that one.
        HttpClient.DefaultProxy = new WebProxy();
        string? exempt = Environment.GetEnvironmentVariable("no_proxy") ?? Environment.GetEnvironmentVariable("NO_PROXY");
        if (exempt != "*")
        {
            Environment.SetEnvironmentVariable("no_proxy", $"localhost,127.0.0.1,127.0.0.0/8,::1,{exempt}".TrimEnd(','));
        }

        // Nodes must neither obey the user's records, nor leave records and backups in the user's home.
        Environment.SetEnvironmentVariable("XDG_STATE_HOME", Repository.PathOf($"artifacts/test-state/{Guid.NewGuid():N}"));

        // Python compiles the client once for all tests, and keeps the bytecode out of the source tree.
        Environment.SetEnvironmentVariable("PYTHONDONTWRITEBYTECODE", null);
        Environment.SetEnvironmentVariable("PYTHONPYCACHEPREFIX", Repository.PathOf("artifacts/pycache"));

        // The tests read a program's output and its warnings from one pipe, and expect them in the order of writing.
        Environment.SetEnvironmentVariable("PYTHONUNBUFFERED", "1");
    }
}
