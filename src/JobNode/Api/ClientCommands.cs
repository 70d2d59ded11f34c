using System.Runtime.CompilerServices;
using JobNode.Forwarding;
using JobNode.Protocol;

namespace JobNode.Api;

/// <summary>Sends commands on behalf of a request, which passes the <see cref="ProtocolGate"/> once, and the
/// <see cref="ConfigGate"/> before each attempt.</summary>
internal static class ClientCommands
{
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public static async ValueTask<Outcome> SendAsync(this CommandRouter router, Command command, HttpContext http) =>
        (await router.SendAsync([command], http))[0];

    public static ValueTask<IReadOnlyList<Outcome>> SendAsync(this CommandRouter router, Command[] commands, HttpContext http)
    {
        Task supported = http.RequestServices.GetRequiredService<ProtocolGate>().RequireAsync(commands, http.RequestAborted);
        return supported.IsCompletedSuccessfully
            ? RouteAsync(router, commands, http)
            : RouteAfterAsync(supported, router, commands, http);
    }

    /// <summary>This is separate so that the usual request allocates no state machine.</summary>
    private static async ValueTask<IReadOnlyList<Outcome>> RouteAfterAsync(
        Task supported, CommandRouter router, Command[] commands, HttpContext http)
    {
        await supported;
        return await RouteAsync(router, commands, http);
    }

    private static ValueTask<IReadOnlyList<Outcome>> RouteAsync(CommandRouter router, Command[] commands, HttpContext http)
    {
        var gate = http.RequestServices.GetRequiredService<ConfigGate>();
        return router.SendAsync(commands, token => gate.TryReauthorizeAsync(http, token), http.RequestAborted);
    }
}
