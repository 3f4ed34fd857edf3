using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using RaftKv.AspNetCore;
using RaftKv.Server.Cli;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;
using static RaftKv.Tests.Unit.Server.Mapping.MappedApplication;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The command <c>raftkv</c> with the URL of <c>MapRaftKv</c> as its endpoint.</summary>
public sealed class MappedCommandTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData("https://app/raftkv", "https://app:443/raftkv")]
    [InlineData("http://app/a/raftkv/", "app:80/a/raftkv")]
    [InlineData("https://[::1]/raftkv", "https://[::1]:443/raftkv")]
    [InlineData("app:5000/raftkv", "app:5000/raftkv")]
    [InlineData("http://app:5000/", "app:5000")]
    public void An_endpoint_can_have_a_path(string text, string parsed) =>
        Assert.Equal((parsed, parsed), (ListenAddress.ParseEndpoint(text), ListenAddress.ParseEndpoint(parsed)));

    [Theory]
    [InlineData("https://app/raftkv/#/data")]
    [InlineData("https://app/raftkv?a=1")]
    [InlineData("app/raftkv")]
    [InlineData("https://app/raftkv:5001")]
    public void An_endpoint_with_more_or_less_than_that_is_refused(string text) =>
        Assert.Throws<CommandLineException>(() => ListenAddress.ParseEndpoint(text));

    [SkippableFact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task An_operator_rolls_a_tenant_back_over_HTTPS_beside_a_cookie_login()
    {
        using var authority = new TestCertificates();
        await File.WriteAllTextAsync(Path.Combine(_directory, "authority.pem"), authority.RootPem);
        await using var cluster = await PatientCluster.StartAsync();
        await using var web = await StartAsync(cluster.Nodes[0], app =>
        {
            app.MapRaftKv("/raftkv").RequireAuthorization(Operators).AllowTokens(Token);
            app.MapRaftKv("/users").RequireAuthorization(Operators);
            app.MapRaftKv("/closed");
            app.MapFallback(Results.Content("<html>", "text/html").ExecuteAsync);
        }, builder => builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxRequestBodySize = 10;
            kestrel.Listen(System.Net.IPAddress.Loopback, 0, listen => ServerHost.ServeHttps(listen, authority.Save(_directory)));
        }));
        await cluster.Nodes[0].Node.Tenants.CreateAsync("acme");
        await ExpectAsync("status", "n1");
        await ExpectAsync("node list", "n1");
        await ExpectAsync("kv put 'a/b c' before --tenant acme", "");
        await ExpectAsync("backup backups", "backups");
        await cluster.Nodes[0].Node.Tenants.Open("acme").PutAsync("a/b c", "after");
        await ExpectAsync("restore backups --tenant acme --replace", "acme");
        await ExpectAsync("kv get 'a/b c' --tenant acme", "before");

        await ExpectAsync("node list", "add AllowTokens", "users", ExitCode.Failed);
        await ExpectAsync("status", "has no access rule", "closed", ExitCode.Failed);
        await ExpectAsync("kv put k v", "check the prefix", "mistyped", ExitCode.Unreachable);

        async Task ExpectAsync(string command, string output, string prefix = "raftkv", int exitCode = ExitCode.Ok)
        {
            var result = await BuiltProgram.RunAsync($"cd {_directory}; \"$0\" {command} --endpoint {web.Origin}/{prefix}",
                ("RAFTKV_TOKEN", Token), ("RAFTKV_CA", "authority.pem"));
            Assert.True(result.ExitCode == exitCode && result.Text.Contains(output, StringComparison.Ordinal), $"{command}: {result}");
        }
    }
}
