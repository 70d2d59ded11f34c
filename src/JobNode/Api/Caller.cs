using System.Net;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>
/// The client behind a request. It is a connection feature derived from the remote address; a request overrides it if it carries
/// a token or was forwarded.
/// </summary>
/// <param name="Name">The token's name, or the address if there is no token.</param>
/// <param name="Address">The remote address of the connection.</param>
internal sealed record Caller(string Name, IPAddress Address)
{
    /// <summary>The token that names the caller, if any.</summary>
    public TokenFile.Token? Token { get; init; }

    /// <summary>Whether the caller's priorities also rank against other clients' jobs.</summary>
    public bool HasGlobalPriority { get; init; }

    /// <summary>Whether bulk changes may include other clients' jobs. On an open API, everybody is an operator.</summary>
    public bool IsOperator { get; init; } = true;

    /// <summary>Whether the caller has the scope "own", which hides other clients' jobs.</summary>
    public bool IsConfined { get; init; }

    /// <summary>Whether the caller has shown the token in a node's credentials, to that node.</summary>
    public bool IsLocalUser { get; init; }

    /// <summary>Whether another node authorized and forwarded the request.</summary>
    public bool IsForwarded { get; init; }

    public static Caller Of(HttpContext http) => http.Features.Get<Caller>() ?? Of(http.Connection.RemoteIpAddress);

    public static Caller Of(IPAddress? address) =>
        new(ClientAccount.NameOf(address ?? IPAddress.None), address ?? IPAddress.None);

    /// <summary>Applies a token. The line for anonymous callers grants its scopes, but no name.</summary>
    public Caller WithToken(TokenFile.Token token)
    {
        TokenFile.Token? namingToken = token.IsAnonymous ? Token : token;
        return this with
        {
            Name = token.IsAnonymous ? Name : token.Name,
            Token = namingToken,
            HasGlobalPriority = token.HasScope("priority"),
            IsOperator = token.HasScope("admin"),
            IsConfined = token.IsConfined,
        };
    }

    /// <summary>Returns a job, or null if it does not exist or is hidden from the caller. A key reveals its own jobs.</summary>
    public JobRecord? Find(JobTables tables, JobId id, SecretKey? key = null)
    {
        if (tables.Jobs.Find(id) is not { } job)
        {
            return null;
        }

        bool isHidden = IsConfined && tables.Clients.NameOf(job.ClientNumber) != Name;
        return isHidden && key?.Opens(tables, job) != true ? null : job;
    }

    /// <summary>Adds the caller to a cancellation or an acknowledgement.</summary>
    public Command Sign(Command command)
    {
        command.Caller = Name;
        command.IsConfined = IsConfined;
        return command;
    }
}
