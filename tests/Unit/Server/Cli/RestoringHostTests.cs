using System.Net;
using RaftKv.Server.Cli;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;
using SmallNode = RaftKv.Tests.Unit.Hosting.SmallNode;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>The HTTP port of <c>raftkv serve --restore-from</c>.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RestoringHostTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-restoring-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task The_port_shows_the_restore_and_refuses_requests_until_it_has_ended()
    {
        var (backup, released) = (new MemoryBackup(), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        backup.Put(backup.Add("default", null), "k", "restored");
        var objects = new MemoryObjects { BeforeRequest = (_, _) => released.Task };
        objects.Objects["backup.raftkv"] = await backup.WriteAsync();
        var (options, port) = (SmallNode.Options(_home), FreePorts.Take());
        (options.RestoreFrom, options.BackupStores) = ("s3://b", [objects.Store]);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var served = "";
        var run = new HostRun(new ClientEndpoints(null, new(IPAddress.Loopback, port)), [options], new()).RunAsync(async (node, _, _) =>
        {
            await Wait.UntilAsync(() => node.IsReady);
            served = await GetAsync("/v1/tenants/default/keys/k");
            node.Runtime.Fail("the test ends");
        });
        await Wait.UntilAsync(async () => (await GetAsync("/readyz")).Contains("restores", StringComparison.Ordinal));
        await Wait.UntilAsync(async () => await GetAsync("/healthz") is ['2', ..]);
        string[] answers = [await GetAsync("/readyz"), await GetAsync("/servingz"), await GetAsync("/v1/tenants/default/keys/k")];
        released.SetResult();
        await Assert.ThrowsAsync<CommandLineException>(() => run);
        Assert.All(answers, answer => Assert.Matches("^503 .*this node restores the cluster: reading the backup", answer));
        Assert.Equal("200 restored", served);

        async Task<string> GetAsync(string path)
        {
            try
            {
                using var answer = await http.GetAsync(new Uri($"http://127.0.0.1:{port}{path}"));
                return $"{(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync()}";
            }
            catch (HttpRequestException e)
            {
                return e.Message;
            }
        }
    }
}
