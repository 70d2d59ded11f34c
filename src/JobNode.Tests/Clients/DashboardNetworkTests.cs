using JobNode.Tests.Api.Dashboard;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest(Browser.Program)]
public sealed class DashboardNetworkTests(OneNode node) : SendingScenarios(node)
{
    /// <summary>Only a run's delays get shorter: they alone pass a native function, which resolves a promise.</summary>
    private const string QuickRetries = """
        const realTimeout = setTimeout;
        window.setTimeout = (callback, ms) =>
          realTimeout(callback, String(callback).includes("[native code]") ? ms / (ms < 10000 ? 10 : SPEED) : ms);
        const timeout = Object.getOwnPropertyDescriptor(XMLHttpRequest.prototype, "timeout");
        Object.defineProperty(XMLHttpRequest.prototype, "timeout", { set(ms) { timeout.set.call(this, ms / SPEED); } });
        """;

    /// <summary>Keeps the announcement of the run's end, which a later one may replace.</summary>
    private const string RecordOutcome = """
        () => {
          const announcer = document.getElementById("announcer");
          new MutationObserver(() => { if (announcer.textContent.includes(" sent.")) window.outcome ??= announcer.textContent; })
            .observe(announcer, { childList: true, characterData: true, subtree: true });
        }
        """;

    private protected override ClientDriver Driver => SendAsync;

    private static async Task<ClientOutcome> SendAsync(ClientSetup setup, ClientOperation operation)
    {
        string speed = setup.Clock.Pace == Pace.Hurried ? "30" : "1";
        string? script = setup.Clock.Pace == Pace.Real ? null : QuickRetries.Replace("SPEED", speed);
        await using OpenPage open = await Browser.OpenAsync($"http://{setup.Nodes}/", script: script);
        await open.Page.EvaluateAsync(RecordOutcome);
        await open.DropAsync(Assert.IsType<ClientOperation.EnqueueFolder>(operation).Path);
        await open.Dialog.GetByLabel("Iterations").FillAsync("1");
        await open.Button("Send").ClickAsync();

        string outcome = await (await open.Page.WaitForFunctionAsync("() => window.outcome")).JsonValueAsync<string>();
        open.AssertNoErrors();
        bool isComplete = !outcome.Contains("Stopped") && !outcome.Contains(" of ");
        return new ClientOutcome(isComplete, $"{outcome}\n{await open.Page.Locator("#uploads").TextContentAsync()}");
    }
}
