using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>Which login every client uses, and who gets its token. <see cref="LoginMachine"/> explains the words.</summary>
public sealed class LoginScenarios
{
    private const string Unused = "is not used, because ";
    private const string Meant = "is not used. This is the ";

    /// <summary>The machine; each server that gets a request, with the token; a part of the message, or "" for silence.</summary>
    public static TheoryData<string, string, string> Cases => new()
    {
        // The order of the lookup.
        { "login=a cwd=b", "a:login", "" },
        { "login=a token", "a:variable", "" },
        { "login=a data=b default=open", "b:data", "" },
        { "login=a data=none default=open", "open:", "" },
        { "login=a data=none", "", Unused + "JOBNODE_DATA_DIR is set" },
        { "cwd=a record=b", "a:cwd", "" },
        { "cwd=a record=a default=a", "a:cwd", "" },
        { "cwd=b@a record=a default=a", "a:record", "" },
        { "cwd=a record=b@a default=a", "a:cwd", "" },
        { "cwd=a planted=jobnode-data token", "", Unused + "it belongs to another user" },

        // The machine's records.
        { "record=a", "a:record", "" },
        { "record=a default=open", "open:", "" },
        { "record=a,b default=b", "b:record", "" },
        { "record=a,b node=b", "b:record", "" },
        { "record=a,b", "", "set JOBNODE_DATA_DIR to it" },
        { "record=a,b deleted=b", "a:record", "" },
        { "record=a,b deleted=b unmounted", "", "set JOBNODE_DATA_DIR to it" },
        { "record=a,b deleted=b default=b", "", "machine's node on port" },
        { "record=a,b damaged=b node=a", "a:record", "" },
        { "record=a,b cwd=a planted=jobnode-data", "", Unused + "it belongs to another user" },
        { "record=a planted=state", "", "refused" },
        { "record=a shared-home", "", "refused" },
        { "record=a emptied", "", "machine's node on port" },
        { "record=a emptied default=a token", "", "machine's node on port" },

        // A record is stale, or another machine's with the same ID.
        { "record=open emptied default=open token", "open:", "" },
        { "record=open emptied default=open token guarded=open", "open: open:variable", "" },
        { "record=a@open default=open", "open:", "is not running, and another answers" },
        { "record=a@open default=open token", "open:", "is not running, and another answers" },
        { "record=a@open default=open token=stale guarded=open", "", "It does not get that node's token" },
        { "record=a@open node=open", "open:", "" },
        { "record=b@a default=a", "", Unused + "another node answers at its address" },
        { "record=b@a node=a", "", Unused + "another node answers at its address" },
        { "record=a@foreign default=foreign", "", Unused + "another node answers at its address" },
        { "record=a,b@a default=a", "a:record", "" },
        { "record=b@a,a default=a", "a:record", "" },
        { "record=a,b@a", "a:record", "" },
        { "record=a@dead", "", "This is the node whose data" },
        { "cwd=b@dead record=a@dead", "", "data of a" },

        // A node with the login's CA may be a restored copy of its cluster.
        { "login=dead record=a saved=dead", "", "If all its addresses have changed" },

        // An address that the user names.
        { "login=a node=b", "b:login", "" },
        { "login=a node=b late=b", "b:login", "" },
        { "login=a node=worker", "worker:login", "" },
        { "login=a node=open", "open:", "" },
        { "login=a node=foreign", "", Unused + "none of its nodes answers" },
        { "login=open node=http://open", "open:", "" },
        { "login=a node=a ca", "", Unused + "a CA is given" },
        { "data=a node=localhost:a", "a:data", "" },
        { "data=a node=b", "", Unused + "none of its nodes answers" },

        // Another node at the default address.
        { "login=a default=open", "a:login", Meant + "cluster at" },
        { "login=a default=foreign", "a:login", Meant + "cluster at" },
        { "cwd=a default=open", "a:cwd", Meant + "node whose data" },
        { "login=a default=b", "a:login", "" },

        // Trust, and the failure that is reported.
        { "data=worker", "worker:data", "" },
        { "login=worker,dead", "", "it is a compute-only node" },
        { "login=dead,foreign", "", "certificate" },
        { "login=dead", "", "If all its addresses have changed, run 'jobnode login'" },

        // Failover, and the addresses that are saved.
        { "node=open token voters=open compute-only=open2 crash=open", "open:variable", "error" },
        { "node=open,open2 https-only=open,open2", "open2: open:", "Use HTTPS" },
        { "login=a voters=a,worker crash=a", "a:login", "error" },
        { "login=a,b voters=a crash=a saved=a", "a:login", "error" },
        { "login=a,dead voters=a,b compute-only=worker saved=a,b", "a:login", "" },
        { "login=a,dead via=dead voters=b saved=a,dead,b", "a:login", "" },
        { "login=dead,a old voters=a saved=a,dead saved-via=dead", "a:login", "" },
        { "login=a,dead old voters=a saved=a saved-via", "a:login", "" },
    };

    /// <summary>Only root can give a folder to another user, so those cases are system tests.</summary>
    public static IEnumerable<TheoryDataRow<string, string, string>> Rows =>
        Cases.Select(row => row.Data.Item1.Contains("planted=", StringComparison.Ordinal) ? row.InSystemSuite() : row);

    [Theory]
    [MemberData(nameof(Rows))]
    public Task The_CLI_follows_the_table(string given, string heard, string says) =>
        PlayAsync(given, heard, says, machine => machine.RunCliAsync());

    [Theory]
    [MemberData(nameof(Rows))]
    public Task DotNet_follows_the_table(string given, string heard, string says) =>
        PlayAsync(given, heard, says, machine => machine.RunDotNetAsync());

    [Theory]
    [MemberData(nameof(Rows))]
    [SystemTest("python3")]
    public Task Python_follows_the_table(string given, string heard, string says) =>
        PlayAsync(given, heard, says, machine => machine.RunPythonAsync());

    [Theory]
    [MemberData(nameof(Rows))]
    [SystemTest("node")]
    public Task JavaScript_follows_the_table(string given, string heard, string says) =>
        PlayAsync(given, heard, says, machine => machine.RunJavaScriptAsync());

    private static async Task PlayAsync(string given, string heard, string says, Func<LoginMachine, Task<string>> run)
    {
        await using var machine = new LoginMachine(given);
        await machine.SetUpAsync();

        string said = await run(machine);

        Assert.True(says.Length == 0 ? said.Length == 0 : said.Contains(says, StringComparison.OrdinalIgnoreCase), said);
        Assert.Equal(heard, machine.Heard);
        machine.AssertSavedNodes();
    }
}
