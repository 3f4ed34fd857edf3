using System.Text;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Exceptions for values that do not fit an operation or a limit.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class WrongValueTests
{
    [ApiTheory]
    [InlineData(1)]
    [InlineData(8)]
    public async Task The_exception_names_the_key(int partitions)
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 3);
        var tenant = await (await cluster.StartAsync(0)).Api().Tenants.CreateAsync("orders", new TenantSettings { Partitions = partitions });
        await tenant.PutAsync("text", "x");
        await tenant.IncrementAsync("most", long.MaxValue);
        await using var held = await tenant.LockAsync("lock");

        await AssertNamesAsync("text", tenant.IncrementAsync("text").AsTask());
        await AssertNamesAsync("text", tenant.IncrementAsync("text", options: new WriteOptions { Lock = held }).AsTask());
        await AssertNamesAsync("most", tenant.IncrementAsync("most").AsTask());
        await AssertNamesAsync("lock", tenant.GetAsync("lock").AsTask());
        await AssertNamesAsync("lock", tenant.PutAsync("lock", "1").AsTask());
        await AssertNamesAsync("lock", tenant.CompareAndSetAsync("lock", 0, "1").AsTask());
        using var batch = tenant.CreateBatch().Require("absent", 0).Put("a", "1").Increment("b").Increment("text").Put("c", "1");
        await AssertNamesAsync("text", tenant.BatchAsync(batch).AsTask());
        await AssertNamesAsync("text", tenant.TransactAsync(batch));
    }

    [ApiFact]
    public async Task The_message_has_the_printable_beginning_of_a_long_key()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var key = "a\n" + new string('k', 1_000);
        await tenant.PutAsync(key, "x");
        var error = await Assert.ThrowsAsync<WrongValueException>(() => tenant.IncrementAsync(key).AsTask());
        Assert.Equal($"The value is not a decimal 64-bit integer. Key: 'a\uFFFD{new string('k', 58)}...'.", error.Message);
        Assert.Equal(key, Encoding.UTF8.GetString(error.Key.Span));
    }

    [ApiFact]
    public async Task Applications_can_catch_the_exception_for_a_long_key()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var error = await Assert.ThrowsAnyAsync<ArgumentException>(() => tenant.GetAsync(new byte[1 << 20]).AsTask());
        Assert.True(error.GetType().IsPublic);
    }

    private static async Task AssertNamesAsync(string key, Task call)
    {
        var error = await Assert.ThrowsAsync<WrongValueException>(() => call);
        Assert.Equal(key, Encoding.UTF8.GetString(error.Key.Span));
        Assert.Contains($"'{key}'", error.Message, StringComparison.Ordinal);
    }
}
