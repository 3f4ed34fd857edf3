using Microsoft.Playwright;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Headless Chromium for the tests of a class. It starts with the first page.</summary>
public sealed class Browser : IAsyncLifetime
{
    /// <summary>A name for 127.0.0.1 that the browser does not trust as it trusts localhost.</summary>
    public const string PublicName = "kv.test";

    private IPlaywright? _playwright;
    private IBrowser? _chromium;
    private IBrowserContext? _context;

    /// <summary>Exceptions of the page's script, and violations of its policy.</summary>
    public List<string> Errors { get; } = [];

    public Task InitializeAsync() => Task.CompletedTask;

    /// <summary>Opens a page and closes those before.</summary>
    /// <param name="address">Address of the page.</param>
    /// <param name="live">Event that the page gets in the place of the node's; null for those of the node.</param>
    public async Task<IPage> OpenAsync(Uri address, string? live = null)
    {
        // A busy machine can take long.
        Assertions.SetDefaultExpectTimeout(60_000);
        _playwright ??= await Playwright.CreateAsync();
        _chromium ??= await _playwright.Chromium.LaunchAsync(new()
        {
            ExecutablePath = BrowserFactAttribute.Chromium,
            // Chromium cannot use its sandbox as root.
            ChromiumSandbox = !Environment.IsPrivilegedProcess,
            Args =
            [
                "--disable-quic", "--disable-sync", "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
                $"--host-resolver-rules=MAP {PublicName} 127.0.0.1",
            ],
        });
        if (_context is not null)
            await _context.CloseAsync();
        Errors.Clear();
        _context = await _chromium.NewContextAsync(new() { Locale = "en-US", TimezoneId = "Asia/Tokyo", IgnoreHTTPSErrors = true });
        if (live is not null)
            await _context.RouteAsync("**/v1/live", r => r.FulfillAsync(new() { ContentType = "text/event-stream", Body = $"data: {live}\n\n" }));
        return await AddTabAsync(address);
    }

    /// <summary>Opens one more page, which shares the connections of the others. Without a screen, all pages count as visible.</summary>
    public async Task<IPage> AddTabAsync(Uri address)
    {
        var page = await _context!.NewPageAsync();
        page.PageError += (_, error) => Errors.Add(error);
        page.Console += (_, message) =>
        {
            if (message.Text.Contains("Content Security Policy", StringComparison.Ordinal))
                Errors.Add(message.Text);
        };
        await page.GotoAsync(address.ToString());
        return page;
    }

    /// <summary>Changes the address behind <c>#/</c>, as a user who edits it. The page is not loaded again.</summary>
    public static Task GoToAsync(IPage page, string address) => page.EvaluateAsync("address => { location.hash = `#/${address}` }", address);

    /// <summary>Tells a page that its tab is hidden, or visible again.</summary>
    public static Task SetHiddenAsync(IPage page, bool isHidden) => page.EvaluateAsync(
        """
        value => {
          Object.defineProperty(document, 'hidden', { value, configurable: true })
          document.dispatchEvent(new Event('visibilitychange'))
        }
        """,
        isHidden);

    public async Task DisposeAsync()
    {
        if (_chromium is not null)
            await _chromium.DisposeAsync();
        _playwright?.Dispose();
    }
}

/// <summary>A test that needs the Debian package chromium. Without it, the test is reported as skipped.</summary>
internal sealed class BrowserFactAttribute : FactAttribute
{
    public const string Chromium = "/usr/bin/chromium";

    public BrowserFactAttribute() => Skip = File.Exists(Chromium) ? null : $"{Chromium} is missing: apt-get install chromium";
}
