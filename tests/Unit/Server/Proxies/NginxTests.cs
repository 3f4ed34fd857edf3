using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Playwright;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Server.Mapping;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Proxies;

/// <summary>The command and the console behind nginx, with the block of the guide and with careless ones.</summary>
[Trait(Tier.Name, Tier.Wide.Proxy)]
public sealed class NginxTests(Browser browser) : IClassFixture<Browser>, IDisposable
{
    private const string Dots = "../../orders";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableFact]
    public async Task Commands_act_on_the_typed_name_although_the_proxy_shortens_paths()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app => app.MapRaftKv("/raftkv").AllowAnonymous());
        await using var nginx = await Nginx.StartAsync(Nginx.CarelessBlock(), new(web.Origin));
        await cluster.Nodes[0].Node.Tenants.CreateAsync("orders");
        var tenant = cluster.Nodes[0].Tenant;
        foreach (var name in new[] { Dots, "../../../../../x", "a/b", "/a", "a/", "https://a.example/b", "a/./b", "%2F%41", "ä +?#&name=;\\" })
        {
            await ExpectAsync(ExitCode.Ok, "kv", "put", name, "v", "--ttl", "600");
            Assert.Equal("v", (await tenant.GetAsync(name))?.Text);
            await ExpectAsync(ExitCode.Ok, "kv", "del", name);
            await ExpectAsync(ExitCode.Failed, "kv", "del", name);
            await tenant.Queue(name).DeadLetters.EnqueueAsync("m");
            await ExpectAsync(ExitCode.Ok, "queue", "retry", name);
            Assert.Equal("m", (await tenant.Queue(name).PeekAsync().SingleAsync()).Value);
            await tenant.Queue(name).EnqueueAsync("r", new() { Id = name });
            await ExpectAsync(ExitCode.Ok, "queue", "cancel", name, "--id", name);
            await ExpectAsync(ExitCode.Failed, "queue", "cancel", name, "--id", name);
            await using var held = await tenant.LockAsync(name + "1");
            await ExpectAsync(ExitCode.Ok, "lock", "info", name + "1");
        }

        await ExpectAsync(ExitCode.Ok, "token", "create", "--name", "../tenants/orders", "--role", "metrics");
        await ExpectAsync(ExitCode.Ok, "token", "remove", "../tenants/orders");
        await ExpectAsync(ExitCode.Failed, "node", "remove", "../tenants/orders");
        Assert.Equal(200, await web.StatusAsync("GET /raftkv/v1/tenants/orders"));

        async Task ExpectAsync(int exitCode, params string[] words)
        {
            using var error = new StringWriter();
            var result = await CommandLineRoot.RunAsync([.. words, "--endpoint", $"{nginx.Address}ops/raftkv"], error);
            Assert.True(result == exitCode, $"{string.Join(' ', words)}: {result} {error}");
        }
    }

    [SkippableFact]
    public async Task The_block_of_the_guide_passes_a_long_restore_and_the_default_limit_is_named()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0],
            app => app.MapRaftKv("/raftkv").AllowTokens(MappedApplication.Token));
        await using var guide = await Nginx.StartAsync(Nginx.GuideBlock, new(web.Origin));
        await using var careless = await Nginx.StartAsync(Nginx.CarelessBlock(), new(web.Origin));
        var value = new byte[500_000];
        for (byte i = 1; i <= 6; i++)
        {
            new Random(i).NextBytes(value);
            await cluster.Nodes[0].Tenant.PutAsync(new[] { i }, value);
        }

        await ExpectAsync($"backup backups --endpoint {guide.Address}raftkv", "backups");
        await ExpectAsync($"restore backups --tenant default --as copy --endpoint {careless.Address}ops/raftkv", "client_max_body_size");
        await ExpectAsync($"restore backups --tenant default --as copy --endpoint {guide.Address}raftkv", "all keys equal the backup");

        async Task ExpectAsync(string command, string output)
        {
            var (_, text) = await BuiltProgram.RunAsync($"cd {guide.Folder}; \"$0\" {command}",
                ("RAFTKV_TOKEN", MappedApplication.Token), ("RAFTKV_CA", "authority.pem"));
            Assert.True(text.Contains(output, StringComparison.Ordinal), text);
        }
    }

    [SkippableFact]
    public async Task The_settings_of_the_guide_protect_a_tenant_from_clients_that_send_keys_in_the_path()
    {
        await using var node = await HttpNode.StartAsync();
        await using var guide = await Nginx.StartAsync(Nginx.GuideBlock.Replace("443 ssl", "443", StringComparison.Ordinal), node.Address);
        await using var careless = await Nginx.StartAsync(Nginx.CarelessBlock("proxy_set_header X-Original-URI $request_uri;"), node.Address);
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var path = $"v1/tenants/default/keys/{Uri.EscapeDataString(Dots)}";
        Assert.Equal(HttpStatusCode.NotFound, (await client.DeleteAsync(new Uri(guide.Address, path))).StatusCode);
        Assert.Equal(HttpStatusCode.BadRequest, (await client.DeleteAsync(new Uri(careless.Address, $"ops/{path}"))).StatusCode);
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/tenants/orders"));
    }

    [BrowserFact]
    public async Task The_console_repeats_a_request_that_a_node_of_an_earlier_version_refuses()
    {
        await using var node = await HttpNode.StartAsync(view => RequireToken(view) with
        {
            Describe = () => view.Describe() with
            {
                Nodes = [new("n1", "127.0.0.1:1", true) { Version = "0.5.0" }, new("n2", "127.0.0.1:2", true) { Version = "0.4.0" }],
            },
        });
        await node.Tenants.Open("default").PutAsync("..", "free");
        var page = await browser.OpenAsync(new Uri(node.Address, "#/data?key=.."));
        await page.RouteAsync("**/keys-by-name?*", route => route.FulfillAsync(route.Request.Headers.ContainsKey("authorization")
            ? new() { Status = 404, Body = "the path is unknown" }
            : new() { Status = 401, Body = "no token", Headers = [new("WWW-Authenticate", "Bearer realm=\"RaftKv\"")] }), new() { Times = 4 });
        foreach (var file in new[] { "**/console/script", "**/console/style" })
            await page.RouteAsync(file, route => route.FulfillAsync(new() { Status = 401, Body = "no token" }), new() { Times = 2 });
        await page.ReloadAsync();
        await EnterTokenAsync(page);
        await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync("free");
        await Expect(page.Locator("body > header")).ToHaveCSSAsync("display", "flex");
    }

    [SkippableTheory]
    [InlineData(null, true)]
    [InlineData("", false)]
    [InlineData("proxy_set_header Host $host; add_header Content-Security-Policy \"default-src 'self'\" always;", true)]
    [InlineData("proxy_set_header Host $host; auth_basic ops; auth_basic_user_file users;", false)]
    public async Task The_console_of_a_server_and_of_an_application_saves_a_key(string? careless, bool hasTls)
    {
        Skip.IfNot(File.Exists(BrowserFactAttribute.Chromium), new BrowserFactAttribute().Skip);
        var (block, prefix) = careless is null ? (Nginx.GuideBlock, "/") : (Nginx.CarelessBlock(careless, hasTls), "/ops/");
        await using var node = await HttpNode.StartAsync(RequireToken);
        await SaveAsync(node.Address, prefix, node.Tenants.Open("default"));
        await using var cluster = await PatientCluster.StartAsync();
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app => app.MapRaftKv("/raftkv").AllowTokens(ReadToken()));
        await SaveAsync(new(web.Origin), $"{prefix}raftkv/", cluster.Nodes[0].Tenant);

        async Task SaveAsync(Uri target, string path, Tenant tenant)
        {
            await using var nginx = await Nginx.StartAsync(block, target);
            await tenant.PutAsync(Dots, "free");
            var (scheme, place) = (nginx.Address.Scheme, $"{Browser.PublicName}:{nginx.Address.Port}{path}");
            // The user gives the proxy's password only once.
            var page = await browser.OpenAsync(new Uri($"{scheme}://ada:secret@{place}healthz"));
            await page.GotoAsync($"{scheme}://{place}#/data?key={Dots}");
            await EnterTokenAsync(page);
            var value = page.GetByLabel("Value", new() { Exact = true });
            await Expect(value).ToHaveValueAsync("free");
            await value.FillAsync("sold");
            await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
            await Expect(page.GetByText("Saved.")).ToBeVisibleAsync();
            Assert.Equal("sold", (await tenant.GetAsync(Dots))?.Text);
            Assert.Empty(browser.Errors);
            await page.CloseAsync();
        }
    }

    private NodeView RequireToken(NodeView view) => view with { Administrators = new AdministratorToken(_directory, NullLogger.Instance) };

    private string ReadToken() => File.ReadAllText(Path.Combine(_directory, AdministratorToken.FileName)).Trim();

    private async Task EnterTokenAsync(IPage page)
    {
        await page.Locator("#ask input").FillAsync(ReadToken());
        await page.Keyboard.PressAsync("Enter");
    }
}
