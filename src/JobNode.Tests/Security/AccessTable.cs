namespace JobNode.Tests.Security;

/// <summary>Who may call what. It is written by hand, so that a wrong declaration cannot make its own test pass.</summary>
internal static class AccessTable
{
    public static readonly string[] Clients = ["nobody", "enqueue", "pull", "priority", "own", "admin"];
    public static readonly string[] Nodes = ["compute-only", "revoked", "voter"];

    private static readonly string[] Everybody = [.. Clients, .. Nodes];
    private static readonly string[] AnyToken = ["enqueue", "pull", "priority", "own", "admin"];

    /// <summary>
    /// The callers that each group of endpoints serves at the API port, at the cluster port, and at the cluster port as a
    /// forwarded request. A node forwards for its machine's user there. The clients have no certificate.
    /// </summary>
    private static readonly (string[] Api, string[] Cluster, string[] Forwarded, string Endpoints)[] Rows =
    [
        (Everybody, [], ["compute-only", "voter"], """
            GET /, OPTIONS /, GET /dashboard/chain.js, OPTIONS /dashboard/chain.js, GET /openapi.json
            GET /livez, OPTIONS /livez, GET /readyz, OPTIONS /readyz, GET /readyz/voter, OPTIONS /readyz/voter
            GET /problems, GET /problems/{name}, GET /ca.pem, POST /join, POST /login
            """),
        (AnyToken, [], ["compute-only", "voter"], """
            GET /status, GET /events, GET /certificates, GET /metrics, GET /caller, POST /logout
            GET /jobs, GET /jobs/{id}, GET /jobs/{id}/history, GET /jobs/{id}/proof, GET /results
            GET /batches, GET /batches/{name}, GET /clients, GET /dashboard/estimate
            """),
        (["enqueue", "admin"], [], ["compute-only", "voter"], """
            PUT /enqueue, POST /enqueue, POST /jobs, DELETE /jobs/{id}, DELETE /batches/{name}
            POST /jobs/cancel, POST /jobs/pause, POST /jobs/resume, POST /jobs/priority
            POST /senders, PUT /senders, DELETE /senders, DELETE /secret-jobs, GET /dashboard/runs
            """),
        (["pull", "admin"], [], ["compute-only", "voter"], "POST /pullCompleted, POST /ack, POST /nack"),
        (["admin"], [], ["voter"], """
            GET /backup, POST /drain, POST /transfer, DELETE /members/{id}, POST /members/{id}/release
            GET /config, GET /config/{name}/preview, PUT /config/{name}, DELETE /config/{name}
            GET /tokens, POST /tokens/{name}, DELETE /tokens/{name}, GET /invitations, POST /invitations, DELETE /invitations/{id}
            """),
        ([], Nodes, [], "POST /cluster-handshake"),
        ([], ["compute-only", "voter"], [], """
            POST /jobnode.Nodes/Greet, POST /jobnode.Nodes/Propose, POST /jobnode.Nodes/Work, POST /jobnode.Nodes/AwaitResults
            POST /jobnode.Nodes/ReadReport, POST /jobnode.Nodes/ShareLogbook, POST /jobnode.Nodes/Recompute
            POST /jobnode.Nodes/ReadRules, POST /jobnode.Nodes/Renew, POST /jobnode.Nodes/ReadSigningKey
            """),
        ([], ["voter"], [], """
            POST /jobnode.Nodes/Admit, POST /jobnode.Nodes/StandBy, POST /cluster-consensus/raft, POST /cluster-consensus/progress
            """),
    ];

    public static IEnumerable<string> Endpoints => Rows.SelectMany(row => Split(row.Endpoints));

    public static bool Allows(string caller, Entrance entrance, string endpoint)
    {
        (string[] api, string[] cluster, string[] forwarded, _) = Rows.Single(row => Split(row.Endpoints).Contains(endpoint));
        string[] allowed = entrance switch
        {
            Entrance.Api => api,
            Entrance.Cluster => cluster,
            Entrance.Forwarded => forwarded,
            _ => [],
        };
        return allowed.Contains(caller);
    }

    private static string[] Split(string endpoints) => endpoints.Split([',', '\n'], StringSplitOptions.TrimEntries);
}

internal enum Entrance
{
    Api,
    ApiHttp2,
    ClusterHttp1,
    Cluster,

    /// <summary>The cluster port, with the prefix and the headers of a forwarded request.</summary>
    Forwarded,
}
