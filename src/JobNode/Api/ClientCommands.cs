using JobNode.Forwarding;
using JobNode.Protocol;

namespace JobNode.Api;

/// <summary>Sends commands on behalf of a request, which passes the <see cref="ProtocolGate"/> once, and the
/// <see cref="ConfigGate"/> before each attempt.</summary>
internal static class ClientCommands
{
    public static async ValueTask<Outcome> SendAsync(this CommandRouter router, Command command, HttpContext http) =>
        (await router.SendAsync([command], http))[0];

    public static async ValueTask<IReadOnlyList<Outcome>> SendAsync(
        this CommandRouter router, Command[] commands, HttpContext http)
    {
        await http.RequestServices.GetRequiredService<ProtocolGate>().RequireAsync(commands, http.RequestAborted);
        var gate = http.RequestServices.GetRequiredService<ConfigGate>();
        return await router.SendAsync(commands, token => gate.TryReauthorizeAsync(http, token), http.RequestAborted);
    }
}
