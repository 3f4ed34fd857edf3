using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.DataProtection.Repositories;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using FakeExecutor = RaftKv.Tests.Unit.Hosting.FakeExecutor;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>The key ring of Data Protection, as its key manager uses it.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class DataProtectionKeysTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync();

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [ApiFact]
    public void Instances_that_start_at_once_use_the_same_key()
    {
        var (one, other) = (Open(), Open());
        Assert.Empty(one.GetAllElements());
        Assert.Empty(other.GetAllElements());
        one.StoreElement(new XElement("key", "a"), "key-a");
        Assert.Equal(["a"], Read(one));
        other.StoreElement(new XElement("key", "b"), "key-b");
        Assert.Equal(["a"], Read(other));

        // Later keys are never dropped: an operator can create one.
        other.StoreElement(new XElement("key", "c"), "key-c");
        one.StoreElement(new XElement("key", "d"), "");
        Assert.Equal(["a", "c", "d"], Read(one));
    }

    [ApiFact]
    public void An_empty_key_ring_takes_revocations_and_several_keys()
    {
        var keys = Open();
        Assert.Empty(keys.GetAllElements());
        foreach (var (name, text) in new[] { ("revocation", "r"), ("key", "a"), ("key", "b") })
            keys.StoreElement(new XElement(name, text), text);
        Assert.Equal(["a", "b", "r"], Read(keys));
    }

    [Fact]
    public async Task Foreign_keys_with_the_prefix_are_skipped_and_named_and_stay()
    {
        var keys = Open();
        keys.StoreElement(new XElement("key", "a"), "a");
        keys.StoreElement(new XElement("custom", "b"), "b");
        string[] values = ["yes", "<3", "<consent>c</consent>", "<consent>c</consent>", "<revocation>d</revocation>", "<key>e</key>"];
        foreach (var (place, value) in values.Index())
            await _cluster.Tenant.PutAsync($"{KeyRingStore.CopyPrefix}x{place}", value);
        for (var repairs = 0; repairs < 2; repairs++)
            Assert.Equal("data-protection:x0", await keys.Store.RepairAsync(default));
        Assert.Equal(["a", "b"], Read(Open()));
        Assert.Equal(8, await _cluster.Tenant.CountAsync(KeyRange.Prefix(KeyRingStore.CopyPrefix)));
    }

    [ApiFact]
    public void The_key_manager_deletes_keys()
    {
        var services = new ServiceCollection().AddApi(_cluster.Nodes[0]);
        services.AddDataProtection().PersistKeysToRaftKv();
        using var provider = services.BuildServiceProvider();
        var manager = (XmlKeyManager)provider.GetRequiredService<IKeyManager>();
        Assert.Empty(manager.GetAllKeys());
        var ids = Enumerable.Range(0, 3).Select(_ => manager.CreateNewKey(DateTimeOffset.UnixEpoch, DateTimeOffset.MaxValue).KeyId).ToList();
        Assert.True(manager.CanDeleteKeys);
        Assert.True(manager.DeleteKeys(key => key.KeyId != ids[1]));
        Assert.Equal(ids[1], Assert.Single(manager.GetAllKeys()).KeyId);
    }

    [Fact]
    public void Elements_are_deleted_in_their_order_until_a_deletion_fails()
    {
        using var group = new FakeExecutor();
        var executor = new HeldUpExecutor(group);
        var keys = Open(new Catalogue(executor, TimeSpan.FromSeconds(5)));
        foreach (var text in new[] { "a", "b", "c" })
            keys.StoreElement(new XElement("key", text), text);
        var writes = 0;
        executor.Before = o => o.Kind == OperationKind.Write && ++writes == 2 ? throw new UnavailableException("planted by the test") : null;
        Assert.False(Assert.IsAssignableFrom<IDeletableXmlRepository>(keys).DeleteElements(elements =>
        {
            foreach (var element in elements)
                element.DeletionOrder = 'c' - element.Element.Value[0];
        }));
        Assert.Equal(["a", "b"], Read(keys));
    }

    private DataProtectionKeys Open(Catalogue? catalogue = null) =>
        new(new(_cluster.Api().Tenant, catalogue ?? KeyRingStore.OpenCatalogue(_cluster.Api().Tenant)));

    private static IEnumerable<string> Read(DataProtectionKeys keys) => keys.GetAllElements().Select(e => e.Value).Order(StringComparer.Ordinal);
}
