using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The memory of commands that compute with stored values.</summary>
public sealed class StepMemoryTests : IDisposable
{
    private const int Large = 64 << 10;

    // The account is smaller than any of the commands, which must run all the same.
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute(), maxTenantReplies: Large / 4)
    {
        Executor = { HasLease = false, AnnouncesResults = true },
    };

    private MemoryAccount Account => _fixture.Server.Context.Memory.Replies;

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData("COPY a b", ":1")]
    [InlineData("COPY a b DB 1", ":1")]
    [InlineData("RENAME a b", "+OK")]
    [InlineData("MOVE a 1", ":1")]
    [InlineData("BITOP NOT b a", ":65536")]
    [InlineData("BITFIELD b SET u1 0 1 SET u1 524288 1", "*2\r\n:0\r\n:0")]
    public async Task A_long_write_is_built_only_with_an_allotment(string command, string reply)
    {
        var client = _fixture.Connect();
        client.Do("AUTH", "wide", await _fixture.CreateTenantAsync("wide", new TenantSettings { Partitions = 16 }));
        await client.DoAsync("SET", "a", "1");
        await client.DoAsync("COPY", "a", "first", "DB", "1");
        await client.DoAsync("SET", "a", new string('v', Large));
        var reserved = 0L;
        _fixture.Executor.Fault = operation =>
        {
            if (operation.Command.Length > Large)
                reserved = Account.Used;
            return null;
        };

        using (var other = Account.Begin("other"))
        {
            Assert.True(other.TryGrow(2 * Account.Limit));
            Assert.Equal(("", 0L), (client.Do(command.Split(' ')), reserved));
        }

        Assert.Equal(reply + "\r\n", await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromMinutes(1)));
        Assert.InRange(reserved, 10 * Large, 11 * Large);
        await client.DoAsync("PING");
        Assert.Equal(0, Account.Used);
    }

    [Fact]
    public async Task A_long_transaction_returns_the_memory_of_its_copy()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = await _fixture.Tenants.CreateAsync("wide", new TenantSettings { Partitions = 16 });
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 16; i++)
            batch.Put($"k{i}", new string('v', 1_000));
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        Assert.Equal(0, _fixture.Tenants.Memory.Used);
    }

    [Theory]
    [InlineData("LCS a a\r\n")]
    [InlineData("SORT list ALPHA\r\n")]
    [InlineData("MULTI\r\nSORT list ALPHA\r\nEXEC\r\n")]
    public void A_computation_waits_for_its_memory_although_its_values_fit(string commands)
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        _fixture.Executor.SupportsChains = true;
        var (client, value) = (_fixture.Connect(), new string('v', 2100));
        client.Do("SET", "a", value);
        client.Do("RPUSH", "list", value, value);
        using (var other = Account.Begin("other"))
        {
            Assert.True(other.TryGrow(2 * Account.Limit));
            Assert.DoesNotContain(value, client.Send(commands), StringComparison.Ordinal);
        }

        Assert.EndsWith(value + "\r\n", client.Received(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("LCS a a", "", 0)]
    [InlineData("SORT list ALPHA", " GET #", 100)]
    [InlineData("SORT list ALPHA", " GET none", 100)]
    [InlineData("SORT list ALPHA", " GET *", 1)]
    [InlineData("SORT list ALPHA STORE target", " GET *", 3)]
    public void Much_work_on_a_short_result_waits_for_its_memory(string start, string pattern, int patterns)
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (client, commands) = (_fixture.Connect(long.MaxValue / 2), $"{start}{string.Concat(Enumerable.Repeat(pattern, patterns))}\r\n");
        client.Do("SET", "a", new string('v', 1_000));
        client.Do(["RPUSH", "list", .. Enumerable.Repeat("a", 100)]);
        var expected = client.Send(commands);
        using var other = Account.Begin("other");
        Assert.True(other.TryGrow(2 * Account.Limit));
        var early = client.Send(commands);
        Assert.True(Account.IsContended);
        other.Shrink(0);
        Assert.Equal((expected, 0L), (early + client.Received(), Account.Used));
    }

    [Fact]
    public async Task A_repeated_move_reserves_for_its_write_again()
    {
        var (tenant, client) = await ConnectWideAsync();
        await client.DoAsync("SET", "a", "1");
        await client.DoAsync("COPY", "a", "first", "DB", "1");
        var (hasChanged, reserved) = (false, 0L);
        _fixture.Executor.Fault = operation =>
        {
            if (operation.Kind == OperationKind.Write && !hasChanged)
            {
                hasChanged = true;
                PutMeanwhile(tenant, "a", Large);
            }

            if (operation.Command.Length > Large)
                reserved = Account.Used;
            return null;
        };

        Assert.Equal(":1\r\n", await client.DoAsync("MOVE", "a", "1"));
        Assert.InRange(reserved, 10 * Large, 11 * Large);
    }

    [Fact]
    public async Task A_read_that_had_to_lock_its_keys_waits_for_the_memory_of_its_result()
    {
        var (tenant, client) = await ConnectWideAsync();
        string[] command = ["MGET", .. Enumerable.Range(0, 16).Select(i => $"k{i}")];
        await client.DoAsync(command);
        // Each pass finds a change. The value becomes long just before the keys are locked.
        _fixture.Executor.Fault = operation =>
        {
            PutMeanwhile(tenant, "k0", operation.Kind == OperationKind.Write ? Large : 1);
            if (operation.Kind == OperationKind.Write)
                _fixture.Executor.Fault = null;
            return null;
        };

        using (var other = Account.Begin("other"))
        {
            Assert.True(other.TryGrow(2 * Account.Limit));
            Assert.Equal(("", true), (client.Do(command), Account.IsContended));
        }

        Assert.StartsWith($"*16\r\n${Large}\r\n", await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromMinutes(1)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true, false)]
    [InlineData(false, false)]
    [InlineData(true, true)]
    public async Task An_embedded_read_of_several_groups_waits_for_memory_until_its_deadline(bool isAnnounced, bool isLate)
    {
        var (tenant, _) = await ConnectWideAsync();
        _fixture.Executor.AnnouncesResults = isAnnounced;
        await tenant.PutAsync("k0", new string('v', Large));
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 16; i++)
            batch.Get($"k{i}");
        var account = _fixture.Tenants.Memory.Replies;
        using var all = account.Begin("all");
        using var exempt = account.Begin("exempt");
        Assert.True(all.TryGrow(account.Limit) && exempt.TryGrow(account.Limit));
        var hasWaited = false;
        // The only operation during the wait is its timer.
        _fixture.Executor.Fault = _ =>
        {
            hasWaited |= account.IsContended;
            if (account.IsContended && isLate)
                _fixture.Executor.SkippedTime += 60_000_000_000;
            else if (account.IsContended)
                exempt.Shrink(0);
            return null;
        };

        if (isLate)
            await Assert.ThrowsAsync<UnavailableException>(async () => await tenant.BatchAsync(batch));
        else
            Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        Assert.Equal((true, false, all.Bytes + exempt.Bytes), (hasWaited, account.IsContended, account.Used));
    }

    /// <summary>Version 0.4 runs such commands with a heap of 192 MiB.</summary>
    [Fact]
    public async Task The_smallest_node_accepts_the_keys_that_two_groups_can_read()
    {
        await ConnectWideAsync();
        _fixture.Server.Context.Memory.AttachTo(new ProcessMemory(192 << 20, static _ => 0).CreateBudget(new RaftKvOptions(), shards: 1));
        Assert.Equal(2L * CommandLimits.AccessCeiling, _fixture.Server.Clients.Single().Session.MaxKeys);
    }

    private async Task<(Tenant Tenant, RespFixture.Client Client)> ConnectWideAsync()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = await _fixture.Tenants.CreateAsync("wide", new TenantSettings { Partitions = 16 });
        await tenant.PutAsync("k0", "1");
        var client = _fixture.Connect();
        await client.DoAsync("AUTH", "wide", await _fixture.Tenants.CreateTokenAsync("wide"));
        return (tenant, client);
    }

    /// <summary>Writes from within the executor's fault. The executor applies the write before this method returns.</summary>
    private void PutMeanwhile(Tenant tenant, string key, int length)
    {
        var fault = _fixture.Executor.Fault;
        _fixture.Executor.Fault = null;
        _ = tenant.PutAsync(key, new string('v', length)).AsTask();
        _fixture.Executor.Fault = fault;
    }
}
