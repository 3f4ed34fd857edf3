using System.Security.Cryptography;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>The keys of Data Protection while the default tenant is emptied, restored and replaced.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class KeyRingRestoreTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync();

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task A_key_survives_an_emptied_tenant_and_returns_to_it()
    {
        var secret = ProtectAndStop(_cluster);
        var copy = Assert.Single(await CopiesAsync(_cluster));
        await _cluster.Tenant.DeleteAsync(copy.Key);
        using var next = new Instance(_cluster);
        Assert.Equal("secret", next.Protector.Unprotect(secret));
        for (var i = 0; i < 2; i++)
        {
            await Wait.UntilAsync(async () => await CopiesAsync(_cluster) is [var again] && again.Entry.Text == copy.Entry.Text);
            await _cluster.Tenant.DeleteAsync(copy.Key);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_keys_of_both_clusters_work_at_once_after_a_restore_and_after_a_restart(bool replaces)
    {
        await using var lost = await TestCluster.StartAsync();
        string[] secrets = [ProtectAndStop(lost), ProtectAndStop(_cluster)];
        await StoreAsEarlierVersionAsync(lost);
        await StoreAsEarlierVersionAsync(_cluster);
        using var running = new Instance(_cluster);
        Assert.Throws<CryptographicException>(() => running.Protector.Unprotect(secrets[0]));
        await RestoreAsync(await BackupAsync(lost), replaces);
        Assert.All(secrets, s => Assert.Equal("secret", running.Protector.Unprotect(s)));
        await Wait.UntilAsync(async () => (await CopiesAsync(_cluster)).Count == 2);
        using var next = new Instance(_cluster);
        Assert.All(secrets.Append(running.Protector.Protect("secret")), s => Assert.Equal("secret", next.Protector.Unprotect(s)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_rollback_keeps_later_keys_and_revocations(bool deletesRevokedKey)
    {
        var early = ProtectAndStop(_cluster);
        var backup = await BackupAsync(_cluster);
        using var admin = new Instance(_cluster);
        admin.Keys.RevokeKey(Assert.Single(admin.Keys.GetAllKeys()).KeyId);
        var late = ProtectAndStop(_cluster);
        Assert.True(admin.Keys.DeleteKeys(key => deletesRevokedKey && key.IsRevoked));
        await RestoreAsync(backup, replaces: true);
        using var next = new Instance(_cluster);
        Assert.Equal("secret", next.Protector.Unprotect(late));
        Assert.Matches("revoked", Assert.Throws<CryptographicException>(() => next.Protector.Unprotect(early)).Message);
    }

    [Fact]
    public async Task A_deleted_key_returns_only_with_a_backup_that_has_it()
    {
        using var running = new Instance(_cluster);
        running.Protector.Protect("starts the watch");
        var id = running.Keys.CreateNewKey(DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddDays(90)).KeyId;
        var backup = await BackupAsync(_cluster);
        Assert.True(running.Keys.DeleteKeys(key => key.KeyId == id));
        Assert.DoesNotContain(running.Keys.GetAllKeys(), key => key.KeyId == id);
        Assert.Single(await CopiesAsync(_cluster));
        await RestoreAsync(backup, replaces: true);
        Assert.Contains(running.Keys.GetAllKeys(), key => key.KeyId == id);
    }

    [Fact]
    public async Task A_running_instance_leaves_a_key_that_another_one_revokes()
    {
        using var running = new Instance(_cluster);
        using var admin = new Instance(_cluster);
        var early = running.Protector.Protect("secret");
        admin.Keys.RevokeKey(Assert.Single(admin.Keys.GetAllKeys()).KeyId);
        await Wait.UntilAsync(() => Record.Exception(() => running.Protector.Unprotect(early)) is CryptographicException);
        await Wait.UntilAsync(() => Record.Exception(() => running.Protector.Unprotect(running.Protector.Protect("secret"))) is null);
    }

    [Fact]
    public async Task The_deletion_of_a_revoked_key_does_not_make_it_valid_on_a_running_instance()
    {
        var early = ProtectAndStop(_cluster);
        using var admin = new Instance(_cluster);
        var old = Assert.Single(admin.Keys.GetAllKeys());
        admin.Keys.CreateNewKey(old.ActivationDate.AddSeconds(1), old.ExpirationDate);
        using var running = new Instance(_cluster);
        Assert.Equal("secret", running.Protector.Unprotect(early));
        admin.Keys.RevokeKey(old.KeyId);
        await Wait.UntilAsync(() => Record.Exception(() => running.Protector.Unprotect(early)) is CryptographicException);
        Assert.True(admin.Keys.DeleteKeys(key => key.IsRevoked));
        var later = admin.Keys.CreateNewKey(old.ExpirationDate, old.ExpirationDate.AddDays(90)).KeyId;
        await Wait.UntilAsync(() => running.Knows(later));
        Assert.Throws<CryptographicException>(() => running.Protector.Unprotect(early));
    }

    [Fact]
    public async Task A_revocation_arrives_while_the_tenant_refuses_copies()
    {
        var early = ProtectAndStop(_cluster);
        await _cluster.Tenant.DeleteAsync(Assert.Single(await CopiesAsync(_cluster)).Key);
        await _cluster.Tenant.GuardAsync("data", "lock");
        using var running = new Instance(_cluster);
        using var admin = new Instance(_cluster);
        Assert.Equal("secret", running.Protector.Unprotect(early));
        admin.Keys.RevokeKey(Assert.Single(admin.Keys.GetAllKeys()).KeyId);
        await Wait.UntilAsync(() => Record.Exception(() => running.Protector.Unprotect(early)) is CryptographicException);
    }

    [Fact]
    public void Cookies_with_unknown_keys_cause_few_reads()
    {
        var executor = new HeldUpExecutor(_cluster.Nodes[0].Node.Executor);
        _cluster.Tenant.Client.SetExecutor(executor);
        using var running = new Instance(_cluster);
        running.Protector.Protect("secret");
        var requests = 0;
        executor.Before = _ =>
        {
            Interlocked.Increment(ref requests);
            return null;
        };
        for (var i = 0; i < 500; i++)
            Assert.False(running.Knows(Guid.NewGuid()));
        Assert.InRange(requests, 1, 200);
    }

    private static string ProtectAndStop(TestCluster cluster)
    {
        using var instance = new Instance(cluster);
        // The disposed ring starts no watch, as if the process died at once.
        instance.Ring.Dispose();
        return instance.Protector.Protect("secret");
    }

    /// <summary>Leaves the only key as 0.3 stores it: in the tenant alone, under a name that every cluster uses.</summary>
    private static async Task StoreAsEarlierVersionAsync(TestCluster cluster)
    {
        var (copy, catalogue) = (Assert.Single(await CopiesAsync(cluster)), KeyRingStore.OpenCatalogue(cluster.Tenant));
        await cluster.Tenant.PutAsync("data-protection:first", copy.Entry.Text);
        await cluster.Tenant.DeleteAsync(copy.Key);
        await foreach (var key in catalogue.ScanKeysAsync("key-ring"u8.ToArray(), default))
            await catalogue.DeleteAsync(key, default);
    }

    private static async Task<List<KeyEntry>> CopiesAsync(TestCluster cluster) => await cluster.Tenant.ScanAsync("data-protection:").ToListAsync();

    private static async Task<byte[]> BackupAsync(TestCluster cluster)
    {
        using var stream = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(stream);
        return stream.ToArray();
    }

    private Task<RestoreReport> RestoreAsync(byte[] backup, bool replaces) =>
        _cluster.Nodes[0].Node.RestoreAsync(new MemoryStream(backup), new RestoreOptions { Replace = replaces });

    private sealed class Instance(TestCluster cluster) : IDisposable
    {
        private readonly ServiceProvider _services = new ServiceCollection().AddRaftKv(cluster.Nodes[0])
            .AddDataProtection().SetApplicationName("shop").PersistKeysToRaftKv().Services.BuildServiceProvider();

        public IDataProtector Protector => _services.GetDataProtector("card");

        public XmlKeyManager Keys => (XmlKeyManager)_services.GetRequiredService<IKeyManager>();

        public WatchedKeyRing Ring =>
            (WatchedKeyRing)_services.GetRequiredService<Microsoft.AspNetCore.DataProtection.KeyManagement.Internal.IKeyRingProvider>();

        public bool Knows(Guid key) => Ring.GetCurrentKeyRing().GetAuthenticatedEncryptorByKeyId(key, out _) is not null;

        public void Dispose() => _services.Dispose();
    }
}
