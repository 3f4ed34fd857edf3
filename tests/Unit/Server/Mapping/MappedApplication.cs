using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Server.Listeners;
using RaftKv.Testing;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>A web application with a cookie login, and a client of it. The user ada meets the policy <see cref="Operators"/>.</summary>
internal sealed class MappedApplication(WebApplication app) : IAsyncDisposable
{
    public const string Operators = "operators", Token = "the-token-of-the-test";

    public WebApplication App => app;

    public string Origin { get; } = app.Urls.Single();

    public HttpClient Client { get; } = new(new SocketsHttpHandler { AllowAutoRedirect = false, UseProxy = false });

    public static (string, string) Bearer(string token = Token) => ("Authorization", $"Bearer {token}");

    public static async Task<MappedApplication> StartAsync(TestNode? node, Action<WebApplication> map, Action<WebApplicationBuilder>? build = null)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrel().UseUrls("http://127.0.0.1:0");
        builder.Services.AddRouting().AddSingleton<IHostLifetime, ServerHost.NoLifetime>();
        builder.Services.AddAuthentication().AddCookie();
        builder.Services.AddDataProtection().UseEphemeralDataProtectionProvider();
        // Otherwise the start writes a key into the home directory.
        builder.Services.Configure<KeyManagementOptions>(o => o.AutoGenerateKeys = false);
        builder.Services.AddAuthorizationBuilder().AddPolicy(Operators, policy => policy.RequireUserName("ada"));
        if (node is not null)
            builder.Services.AddRaftKv(node);
        build?.Invoke(builder);
        var app = builder.Build();
        app.MapGet("/login", context => context.SignInAsync(new(new ClaimsIdentity([new(ClaimTypes.Name, context.Request.Query["name"]!)], "test"))))
            .AllowAnonymous();
        map(app);
        await app.StartAsync();
        return new(app);
    }

    public Task SignInAsync(string name) => SendAsync($"GET /login?name={name}");

    /// <summary>Sends "METHOD PATH" or "METHOD PATH BODY", with the path as it is written.</summary>
    public async Task<HttpResponseMessage> SendAsync(string line, params (string Name, string Value)[] headers)
    {
        var parts = line.Split(' ', 3);
        var address = new Uri(Origin + parts[1], new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true });
        using var request = new HttpRequestMessage(new(parts[0]), address) { Content = parts is [_, _, var body] ? new StringContent(body) : null };
        foreach (var (name, value) in headers)
            request.Headers.TryAddWithoutValidation(name, value);
        var answer = await Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        if (answer.Content.Headers.ContentType?.MediaType != "text/event-stream")
            await answer.Content.LoadIntoBufferAsync();
        return answer;
    }

    public async Task<int> StatusAsync(string line, params (string, string)[] headers) => (int)(await SendAsync(line, headers)).StatusCode;

    public async Task<string> TextAsync(string line, params (string, string)[] headers) =>
        await (await SendAsync(line, headers)).Content.ReadAsStringAsync();

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await app.StopAsync();
        await app.DisposeAsync();
    }
}
