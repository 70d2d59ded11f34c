using System.Runtime.CompilerServices;
using JobNode.Forwarding;
using JobNode.Protocol;

namespace JobNode.Api;

/// <summary>Sends commands on behalf of a request, which passes the <see cref="ConfigGate"/> before each attempt.</summary>
internal static class ClientCommands
{
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public static async ValueTask<Outcome> SendAsync(this CommandRouter router, Command command, HttpContext http) =>
        (await router.SendAsync([command], http))[0];

    public static ValueTask<IReadOnlyList<Outcome>> SendAsync(this CommandRouter router, Command[] commands, HttpContext http)
    {
        var gate = http.RequestServices.GetRequiredService<ConfigGate>();
        return router.SendAsync(commands, token => gate.TryReauthorizeAsync(http, token), http.RequestAborted);
    }
}
