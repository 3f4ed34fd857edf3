using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Backups in MinIO and Azurite, through the SDKs.</summary>
[Trait(Tier.Name, Tier.Wide.Objects)]
public sealed class BackupPlaceTests(ObjectServers servers) : IClassFixture<ObjectServers>
{
    [SkippableTheory]
    [InlineData(ObjectServer.S3)]
    [InlineData(ObjectServer.Azure)]
    [InlineData(null)]
    public async Task A_file_appears_whole_and_is_never_replaced(string? scheme)
    {
        var place = scheme is null ? new DirectoryPlace(new SimulatedFileSystem("/backups"), "/backups") : await OpenAsync(scheme, "a b+c/ü&=");
        foreach (var length in new[] { 100, (10 << 20) + 1 })
        {
            var (content, read) = (new byte[length], new byte[length]);
            new Random(length).NextBytes(content);
            await Assert.ThrowsAsync<TimeoutException>(() => place.CreateAsync("f", async stream =>
            {
                await stream.WriteAsync(read);
                Assert.Empty(await place.ListAsync(default));
                throw new TimeoutException();
            }, default));
            Assert.Equal(length, await CreateAsync(place, "f", content));
            await Assert.ThrowsAsync<NameTakenException>(() => CreateAsync(place, "f", read));
            // An SDK repeats a request whose answer was lost.
            if (scheme is not null)
                Assert.Equal(length, await CreateAsync(place, "f", content));
            var file = Assert.Single(await place.ListAsync(default));
            await ReadAsync();
            Assert.True(content.AsSpan().SequenceEqual(read));
            await place.DeleteAsync("f", default);
            await place.DeleteAsync("f", default);
            Assert.IsNotType<BackupStoreException>(await Assert.ThrowsAnyAsync<IOException>(ReadAsync));

            async Task ReadAsync()
            {
                await using var stream = place.OpenRead(file);
                await stream.ReadExactlyAsync(read.AsMemory(0, 10));
                await stream.ReadExactlyAsync(read.AsMemory(10));
            }
        }
    }

    [SkippableTheory]
    [InlineData(ObjectServer.S3)]
    [InlineData(ObjectServer.Azure)]
    public async Task A_listing_has_all_pages_and_nothing_of_other_prefixes(string scheme)
    {
        var (place, names) = (await OpenAsync(scheme, "pages"), Enumerable.Range(0, 1_003).Select(i => $"{i:D4}").ToList());
        foreach (var some in names.Chunk(8))
            await Task.WhenAll(some.Select(name => CreateAsync(place, name, [1])));
        await CreateAsync(await OpenAsync(scheme, "pages/below"), "f", [1]);
        await CreateAsync(await OpenAsync(scheme, "pages2"), "f", [1]);
        Assert.NotEmpty((await (await servers.GetAsync(scheme)).Store.Client.ListAsync(ObjectServer.Bucket, "pages/", null, default)).Next!);
        Assert.Equal(names, (await place.ListAsync(default)).Select(f => f.Name));
    }

    [SkippableTheory]
    [InlineData(ObjectServer.S3)]
    [InlineData(ObjectServer.Azure)]
    public async Task A_wrong_key_bucket_or_endpoint_is_named_and_is_no_empty_store(string scheme)
    {
        var (server, other) = (await servers.GetAsync(scheme), FreePorts.Take());
        await FailsAsync(ObjectServer.Connect(scheme, server.Port, "d3Jvbmcta2V5"), server.UrlOf("p"), "refuses access");
        await FailsAsync(server.Store, $"{scheme}://missing", "does not exist: create it");
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().UseUrls($"http://127.0.0.1:{other}");
        await using var site = builder.Build();
        site.Run(context => context.Response.WriteAsync("<html><body>Welcome</body></html>"));
        await site.StartAsync();
        await FailsAsync(ObjectServer.Connect(scheme, other), server.UrlOf("p"), "check the store's endpoint");
        await site.StopAsync();
        await FailsAsync(ObjectServer.Connect(scheme, other), server.UrlOf("p"), "has failed");

        static async Task FailsAsync(BackupStore store, string location, string reason)
        {
            var place = new BackupPlaces(new PhysicalFileSystem(), store).ForBackup(location);
            foreach (var request in new Task[] { place.ListAsync(default), CreateAsync(place, "f", [1]) })
            {
                var failure = await Assert.ThrowsAsync<BackupStoreException>(() => request);
                Assert.Matches(reason, failure.Message);
                Assert.DoesNotMatch($"{ObjectServer.User}|{ObjectServer.Secret}|d3Jv", $"{failure}");
            }
        }
    }

    [SkippableTheory]
    [InlineData(ObjectServer.S3)]
    [InlineData(ObjectServer.Azure)]
    public async Task Encrypted_backups_are_verified_and_restored_by_their_URLs(string scheme)
    {
        var (server, key) = (await servers.GetAsync(scheme), MasterKey.CreateText());
        var url = server.UrlOf("shop/");
        await using var lost = await PatientCluster.StartAsync(1, o => Configure(o, null));
        await lost.Tenant.PutAsync("k", "early");
        var early = await lost.Nodes[0].Node.BackupAsync(url);
        await lost.Tenant.PutAsync("k", "late");
        var late = await lost.Nodes[0].Node.BackupAsync(url);
        Assert.Empty((await BackupVerification.RunAsync(server.Store, url)).RestorePoints);
        Assert.Equal([early.File, late.File], (await BackupVerification.RunAsync(server.Store, url, key)).RestorePoints.Select(p => p.File));
        var (code, text) = await BuiltProgram.RunAsync(
            $"\"$0\" backup verify {url}", [.. server.Variables.Select(v => (v.Key, v.Value)), (MasterKeyVariable.Name, key)]);
        Assert.True(code == 0, text);

        await using var fresh = await PatientCluster.StartAsync(1, o => Configure(o, url));
        var node = fresh.Nodes[0].Node;
        await node.RestoreAsync(url, new() { At = early.Time, Tenants = ["default"], As = "by-time" });
        await node.RestoreAsync(early.File!, new() { Tenants = ["default"], As = "by-name" });
        Assert.Equal("late", (await fresh.Tenant.GetAsync("k"))?.Text);
        Assert.Equal("early", (await node.Tenants.Open("by-time").GetAsync("k"))?.Text);
        Assert.Equal("early", (await node.Tenants.Open("by-name").GetAsync("k"))?.Text);

        void Configure(RaftKvOptions options, string? from)
        {
            (options.MasterKey, options.RestoreFrom, options.RequestTimeout) = (key, from, TimeSpan.FromMinutes(1));
            options.BackupStores.Add(server.Store);
        }
    }

    [SkippableTheory]
    [InlineData(ObjectServer.S3)]
    [InlineData(ObjectServer.Azure)]
    public async Task A_store_refuses_bytes_that_change_after_their_checksum(string scheme)
    {
        var client = (await servers.GetAsync(scheme)).Store.Client;
        var upload = new ObjectUpload(ObjectServer.Bucket, "changed", await client.BeginUploadAsync(ObjectServer.Bucket, "changed", default), []);
        await using ChangingStream whole = new(new byte[100]), part = new(new byte[100]);
        Exception[] failures =
        [
            await Assert.ThrowsAnyAsync<Exception>(() => client.PutAsync(upload.Bucket, upload.Key, whole, default)),
            await Assert.ThrowsAnyAsync<Exception>(() => client.PutPartAsync(upload, part, default)),
        ];
        Assert.All(failures, failure => Assert.Equal(400, client.FindRefusal(failure)?.Status));
    }

    [Fact]
    public async Task A_store_that_hangs_in_an_upload_delays_no_write()
    {
        var hanging = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var objects = new MemoryObjects
        {
            BeforeRequest = (request, token) =>
                request == "PutAsync" && hanging.TrySetResult() ? new TaskCompletionSource().Task.WaitAsync(token) : Task.CompletedTask,
        };
        await using var cluster = await PatientCluster.StartAsync(1, o => (o.ArchiveDirectory, o.BackupStores) = ("s3://b", [objects.Store]));
        await hanging.Task.WaitAsync(Patience);
        for (var i = 0; i < 20; i++)
            await cluster.Tenant.PutAsync("k", $"{i}");
        Assert.Equal("19", (await cluster.Tenant.GetAsync("k"))?.Text);
    }

    private static Task<long> CreateAsync(IBackupPlace place, string name, byte[] content) =>
        place.CreateAsync(name, stream => stream.WriteAsync(content).AsTask(), default);

    private async Task<IBackupPlace> OpenAsync(string scheme, string prefix)
    {
        var server = await servers.GetAsync(scheme);
        return new BackupPlaces(new PhysicalFileSystem(), server.Store).ForBackup(server.UrlOf(prefix));
    }

    /// <summary>Changes its first byte at each read.</summary>
    private sealed class ChangingStream : MemoryStream
    {
        private readonly byte[] _content;

        public ChangingStream(byte[] content)
            : base(content) => _content = content;

        public override int Read(byte[] buffer, int offset, int count)
        {
            _content[0]++;
            return base.Read(buffer, offset, count);
        }
    }
}
