using System.Collections;
using System.Collections.Concurrent;
using Deque.AxeCore.Commons;
using JobNode.Tests.Support;
using Microsoft.Playwright;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>One headless Chromium for all tests. Each page gets its own browser context, and thus its own storage.</summary>
internal static class Browser
{
    /// <summary>In order of preference. The full browser builds a window with its toolbars for every page.</summary>
    public const string Program = "chromium-headless-shell|chromium|chromium-browser";

    /// <summary>Generous, so that a busy machine does not cause failures. Only a failing test waits this long.</summary>
    public const int TimeoutMs = 120_000;

    /// <summary>A page script under which no upload is ever sent or answered.</summary>
    public const string StallUploads = "XMLHttpRequest.prototype.send = () => {};";

    /// <summary>Playwright's driver closes it when this process exits.</summary>
    private static readonly Lazy<Task<IBrowser>> s_chromium = new(LaunchAsync);

    public static async Task<OpenPage> OpenAsync(
        string url, int width = 1280, ColorScheme scheme = ColorScheme.Light, string? script = null)
    {
        IBrowser browser = await s_chromium.Value;
        IBrowserContext context = await browser.NewContextAsync(new()
        {
            ColorScheme = scheme,
            IgnoreHTTPSErrors = true,
            ViewportSize = new() { Width = width, Height = 900 },
            Permissions = ["clipboard-read", "clipboard-write"],
        });
        context.SetDefaultTimeout(TimeoutMs);
        if (script is not null)
        {
            await context.AddInitScriptAsync(script);
        }

        IPage page = await context.NewPageAsync();
        var open = new OpenPage(page, new Uri(url).GetLeftPart(UriPartial.Authority));
        await page.GotoAsync(url);
        Assertions.SetDefaultExpectTimeout(TimeoutMs);
        return open;
    }

    private static async Task<IBrowser> LaunchAsync()
    {
        string program = Needs.Program(Program);

        // Without a locale, as in a container, Chromium cannot read a file whose name is not ASCII.
        Dictionary<string, string> variables = Environment.GetEnvironmentVariables().Cast<DictionaryEntry>()
            .ToDictionary(variable => $"{variable.Key}", variable => $"{variable.Value}");
        variables["LC_ALL"] = "C.UTF-8";
        IPlaywright playwright = await Playwright.CreateAsync();
        return await playwright.Chromium.LaunchAsync(new()
        {
            ExecutablePath = program,
            Env = variables,
            Args =
            [
                "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
                "--disable-component-update", "--disable-sync",
                "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            ],
        });
    }
}

/// <summary>A temporary directory of files to upload.</summary>
internal sealed class UploadDirectory : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    public UploadDirectory(params string[] names)
    {
        foreach (string name in names)
        {
            string file = PathOf(name);
            Directory.CreateDirectory(Path.GetDirectoryName(file)!);
            File.WriteAllText(file, $"the content of {name}");
        }
    }

    public string Root => _root;

    public string PathOf(string name) => Path.Combine(Root, name);

    public void Dispose() => _root.Dispose();
}

/// <summary>A page under test. Records script errors, console errors, and requests to any origin but its node.</summary>
internal sealed class OpenPage : IAsyncDisposable
{
    /// <summary>The pages of all tests share one clipboard.</summary>
    private static readonly SemaphoreSlim s_clipboard = new(1);

    private readonly ConcurrentQueue<string> _errors = new();
    private readonly ConcurrentQueue<string> _requests = new();

    public OpenPage(IPage page, string url)
    {
        Page = page;
        page.PageError += (_, error) => _errors.Enqueue(error);
        page.Request += (_, request) => Record(request.Url, !request.Url.StartsWith(url, StringComparison.Ordinal));
        page.Response += (_, response) => _requests.Enqueue($"{response.Url}: {response.Status}");
        page.RequestFailed += (_, request) => _requests.Enqueue($"{request.Url}: {request.Failure}");

        // The browser itself logs failed and rejected requests; those are not errors of the page.
        page.Console += (_, message) => Record(
            message.Text, message.Type is "error" && !message.Text.Contains("Failed to load resource"));

        void Record(string text, bool isError)
        {
            if (isError)
            {
                _errors.Enqueue(text);
            }
        }
    }

    public IPage Page { get; }

    public ILocator Heading => Page.GetByRole(AriaRole.Heading, new() { Level = 1 });

    public ILocator Button(string name) => Page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true });

    /// <summary>The name column of the job or batch table.</summary>
    public ILocator Names => Page.GetByRole(AriaRole.Rowheader);

    public ILocator Dialog => Page.GetByRole(AriaRole.Dialog);

    /// <summary>The outcome of the last action.</summary>
    public ILocator Toast => Page.Locator("#toast");

    /// <summary>The rows of the runs that are sending, or that have something to report.</summary>
    public ILocator Runs => Page.GetByRole(AriaRole.List, new() { Name = "Uploads" }).GetByRole(AriaRole.Listitem);

    /// <summary>The tab of a list. Its name may be followed by a count.</summary>
    public ILocator Tab(string name) =>
        Page.GetByRole(AriaRole.Navigation, new() { Name = "Lists" }).GetByRole(AriaRole.Button, new() { Name = name });

    /// <summary>A batch or unbatched job under "My work".</summary>
    public ILocator Work(string text) => Page.Locator("#my-work").GetByRole(AriaRole.Row).Filter(new() { HasText = text });

    /// <summary>The progress in words, on a batch's page.</summary>
    public ILocator BatchCount => Page.Locator("#batch-count");

    public ILocator Field(string label) => Page.GetByLabel(label, new() { Exact = true });

    public ILocator Link(string name) => Page.GetByRole(AriaRole.Link, new() { Name = name, Exact = true });

    public ILocator Row(string text) => Page.GetByRole(AriaRole.Row).Filter(new() { HasText = text });

    /// <summary>
    /// Waits for a long list. A locator visits every element on each poll, and on a busy machine that starves the page's refresh.
    /// </summary>
    public async Task ExpectJobRowsAsync(int count)
    {
        await Page.WaitForFunctionAsync(
            "count => document.getElementById('jobs').tBodies[0].rows.length === count", count, new() { PollingInterval = 100 });
        Assert.Equal(count, await Names.CountAsync());
    }

    /// <summary>Opens the same address in a new tab, which shares this one's connections and is closed with it.</summary>
    public async Task<OpenPage> DuplicateAsync()
    {
        var tab = new OpenPage(await Page.Context.NewPageAsync(), new Uri(Page.Url).GetLeftPart(UriPartial.Authority));
        await tab.Page.GotoAsync(Page.Url);
        return tab;
    }

    /// <summary>Pastes text into the field that has the focus.</summary>
    public Task PasteAsync(string text) => UseClipboardAsync(text, () => Page.Keyboard.PressAsync("ControlOrMeta+V"));

    /// <summary>Clicks a copy button and returns what it has copied.</summary>
    public Task<string> CopyAsync(string button) => UseClipboardAsync("", async () =>
    {
        await Button(button).ClickAsync();
        await Assertions.Expect(Page.Locator("button", new() { HasText = "Copied" })).ToBeVisibleAsync();
    });

    /// <summary>Holds the next request whose URL has this part. The inner task ends when the page has made it.</summary>
    public async Task<Task<IRoute>> HoldNextAsync(string part)
    {
        var held = new TaskCompletionSource<IRoute>(TaskCreationOptions.RunContinuationsAsynchronously);
        await Page.RouteAsync(url => url.Contains(part), route => held.TrySetResult(route), new() { Times = 1 });
        return held.Task.WaitAsync(TimeSpan.FromMilliseconds(Browser.TimeoutMs));
    }

    /// <summary>Clicks a download button and returns the file's content.</summary>
    public async Task<string> DownloadAsync(string button) => await File.ReadAllTextAsync(await SaveAsync(button));

    /// <summary>Clicks a download button and returns the file's path.</summary>
    public async Task<string> SaveAsync(string button) =>
        await (await Page.RunAndWaitForDownloadAsync(() => Button(button).ClickAsync())).PathAsync();

    /// <summary>Simulates dragging files or directories onto the page from a file manager.</summary>
    public async Task DropAsync(params string[] paths)
    {
        // The browser ignores a drag onto a page that it has not drawn yet.
        await Button("New job").HoverAsync();
        ICDPSession session = await Page.Context.NewCDPSessionAsync(Page);
        foreach (string type in (string[])["dragEnter", "dragOver", "drop"])
        {
            // The element under the pointer changes with the drop, as it does when the page redraws just then.
            int offset = type == "drop" ? 200 : 1;
            await session.SendAsync("Input.dispatchDragEvent", new()
            {
                ["type"] = type,
                ["x"] = offset,
                ["y"] = offset,
                ["data"] = new { items = Array.Empty<string>(), files = paths, dragOperationsMask = 1 },
            });
        }
    }

    /// <summary>Answers the file dialog that a button opens.</summary>
    public async Task ChooseAsync(string button, string path) =>
        await (await Page.RunAndWaitForFileChooserAsync(() => Button(button).ClickAsync())).SetFilesAsync(path);

    /// <summary>Asserts that axe finds nothing in the current view, and that it fits the window.</summary>
    public async Task AuditAsync()
    {
        // Loading axe takes longer than running it, so a page keeps it.
        if (await Page.EvaluateAsync<bool>("() => !window.axe"))
        {
            await Page.EvaluateAsync($"() => {{ {new BundledAxeScriptProvider().GetScript()}\n}}");
        }

        string[] violations = await Page.EvaluateAsync<string[]>("""
            async () => (await axe.run({ resultTypes: ["violations"] })).violations
                .flatMap(rule => rule.nodes.map(node => `${rule.id}: ${node.html}`))
            """);
        Assert.True(violations.Length == 0, string.Join('\n', violations));
        Assert.True(
            await Page.EvaluateAsync<bool>("() => document.documentElement.scrollWidth <= innerWidth"),
            "the page is wider than its window");
    }

    /// <summary>Presses Tab until the element with this name has the focus.</summary>
    public async Task TabToAsync(string name)
    {
        for (int presses = 0; presses < 40; presses++)
        {
            await Page.Keyboard.PressAsync("Tab");
            string focused = await Page.EvaluateAsync<string>(
                "() => { const at = document.activeElement; "
                + "return at.ariaLabel ?? at.labels?.[0]?.firstChild.textContent.trim() ?? at.textContent.trim(); }");
            if (focused == name)
            {
                return;
            }
        }

        Assert.Fail($"the Tab key does not reach \"{name}\"");
    }

    public void AssertNoErrors() => Assert.Empty(_errors);

    public async ValueTask DisposeAsync()
    {
        // A failed expectation does not say why the page is stuck. Only a failed test shows its output.
        TestContext.Current.TestOutputHelper?.WriteLine(string.Join('\n', [.. _errors, .. _requests.TakeLast(20)]));
        await Page.Context.CloseAsync();
    }

    /// <returns>What the clipboard holds afterwards.</returns>
    private async Task<string> UseClipboardAsync(string text, Func<Task> use)
    {
        await s_clipboard.WaitAsync(TestContext.Current.CancellationToken);
        try
        {
            await Page.EvaluateAsync("text => navigator.clipboard.writeText(text)", text);
            await use();
            return await Page.EvaluateAsync<string>("() => navigator.clipboard.readText()");
        }
        finally
        {
            s_clipboard.Release();
        }
    }
}
