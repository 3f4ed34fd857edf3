using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Ranges of keys in the delegate of a transaction. Each tenant begins with the keys b2, b4 and b6.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RangeTransactionTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);
    private static readonly KeyRange Range = KeyRange.Prefix("b");

    private readonly MemoryExecutor _executor = new() { FeatureLevel = FeatureLevel.Current };
    private readonly TenantDirectory _tenants;
    private int _created;

    public RangeTransactionTests() =>
        _tenants = ClientRun.Current?.StartNode().Tenants ?? new TenantDirectory(_executor, () => Ring, new(), TimeSpan.FromMinutes(1));

    public void Dispose() => _executor.Dispose();

    [ApiTheory]
    [InlineData(1, true)]
    [InlineData(1, false)]
    [InlineData(5, true)]
    [InlineData(5, false)]
    public async Task Only_a_change_in_the_consumed_part_repeats_the_delegate(int partitions, bool writes)
    {
        (Func<TenantTransaction, Task> Read, string Conflicts, string Harmless)[] cases =
        [
            (tx => NamesAsync(tx), "+b +b3 +b4 -b4 +b9", "+a +c -b3"),
            (tx => NamesAsync(tx, new() { Limit = 2 }), "+b1 +b4 -b4", "+b40 -b6"),
            (tx => NamesAsync(tx, new() { Limit = 2, Reverse = true }), "+b9 +b40 +b4", "+b3 -b2"),
            (tx => tx.ScanAsync(Range).FirstAsync().AsTask(), "+b1 -b2", "+b3 -b4"),
            (tx => tx.GetPageAsync(Range, new() { Limit = 1 }).AsTask(), "+b1 -b4", "+b5"),
            (tx => tx.CountAsync(Range).AsTask(), "+b3 -b6", "+b4"),
            (tx => tx.CountAsync(KeyRange.Prefix("d")).AsTask(), "+d1", "+e"),
        ];
        var tenant = await CreateAsync(partitions);
        foreach (var (read, conflicts, harmless) in cases)
        {
            foreach (var change in $"{conflicts} {harmless}".Split(' '))
            {
                var runs = 0;
                await tenant.TransactAsync(async tx =>
                {
                    await read(tx);
                    if (++runs == 1)
                        await (change[0] == '+' ? (Task)tenant.PutAsync(change[1..], "new").AsTask() : tenant.DeleteAsync(change[1..]).AsTask());
                    if (writes)
                        tx.Put("x", "1");
                });
                Assert.Equal((conflicts, change, conflicts.Split(' ').Contains(change) ? 2 : 1), (conflicts, change, runs));
                await tenant.DeleteAsync(change[1..]);
                await FillAsync(tenant);
            }
        }
    }

    [ApiFact]
    public async Task A_scan_sees_the_writes_of_its_transaction_and_of_its_own_loop()
    {
        var tenant = await CreateAsync(5);
        await tenant.AcquireLockAsync("b0", "owner");
        await tenant.TransactAsync(async tx =>
        {
            tx.Delete("b2");
            tx.Put("b5", "own");
            tx.Put("c", "own");
            await tenant.Hash("b3").In(tx).PutAsync("field", "1");
            Assert.Equal("b4", await NamesAsync(tx, new() { Limit = 1 }));
            Assert.Equal("b6 b5 b4 b3", await NamesAsync(tx, new() { Reverse = true, KeysOnly = true }));
            var page = await tx.GetPageAsync(Range, new() { Limit = 2 });
            Assert.Equal("b6", await NamesAsync(tx, new() { Continuation = page.Continuation }));
            var seen = new List<string>();
            await foreach (var item in tx.ScanAsync(Range))
            {
                seen.Add($"{item.Name}={item.Entry.Text}");
                Assert.NotNull(await tx.GetAsync(item.Key));
                tx.Delete("b5");
                tx.Put("b6", "ahead");
                tx.Put("b1", "behind");
            }

            Assert.Equal(["b4=old", "b6=ahead"], seen);
            Assert.Equal(4, await tx.DeleteRangeAsync(Range));
            tx.Put("b4", "again");
            Assert.Equal((1L, 0L), (await tx.CountAsync(Range), await tx.CountAsync(KeyRange.Between("z", "a"))));
        });
        Assert.Equal(["b4"], await tenant.ScanAsync(Range, new() { KeysOnly = true }).Select(item => item.Name).ToListAsync());
    }

    [ApiTheory]
    [InlineData(1)]
    [InlineData(5)]
    public async Task A_reader_of_a_range_that_always_changes_ends_with_its_second_run(int partitions)
    {
        var (tenant, runs) = (await CreateAsync(partitions), 0);
        var seen = await tenant.TransactAsync(async tx =>
        {
            var items = await tx.ScanAsync(Range, new() { Reverse = true }).Select(item => $"{item.Name}={item.Entry.Text}").ToListAsync();
            using var batch = tenant.CreateBatch().Delete("b2").Put("b4", $"{++runs}").Put("b5", $"{runs}").Put("b7", $"{runs}");
            await tenant.BatchAsync(batch);
            return items;
        });
        Assert.Equal(["b7=1", "b6=old", "b5=1", "b4=1"], seen);
    }

    [ApiFact]
    public async Task Many_keys_are_read_like_single_ones()
    {
        var (tenant, runs) = (await CreateAsync(5), 0);
        await tenant.Hash("hash").PutAsync("field", "1");
        var seen = await tenant.TransactAsync(async tx =>
        {
            tx.Put("b4", "own");
            var entries = await tx.GetManyAsync(["b2", "b3", "b4", "b2", "b5"]);
            await Assert.ThrowsAsync<WrongValueException>(() => tx.GetManyAsync(["b6", "hash"]).AsTask());
            if (++runs == 1)
                await tenant.PutAsync("b3", "new");
            return string.Join(',', entries.Select(entry => entry?.Text));
        });
        Assert.Equal("old,new,own,old,", seen);
    }

    [Fact]
    public async Task A_read_of_many_keys_is_one_request_and_a_commit_within_a_partition_is_one_entry()
    {
        var (single, wide) = (await CreateAsync(1), await CreateAsync(5));
        var sent = new List<(OperationKind, CommandKind)>();
        _executor.HasLease = false;
        _executor.Fault = operation =>
        {
            if (CommandEnvelope.Kind(operation.Command.Span) is not (CommandKind.Scan or CommandKind.ReadTenure) and var kind)
                sent.Add((operation.Kind, kind));
            return null;
        };
        await single.TransactAsync(tx => tx.GetManyAsync(["b2", "b3", "b4"]).AsTask());
        await single.TransactAsync(tx => tx.DeleteRangeAsync(Range).AsTask());
        await wide.TransactAsync(async tx => tx.Put("r{7}1", $"{await tx.CountAsync(KeyRange.Prefix("r{7}"))}"));
        Assert.Equal([(OperationKind.Read, CommandKind.Batch), .. Enumerable.Repeat((OperationKind.Write, CommandKind.Batch), 2)], sent);
    }

    [Fact]
    public async Task A_scan_refuses_to_continue_after_its_delegate()
    {
        await using var items = await (await CreateAsync(1)).TransactAsync(async tx =>
        {
            var open = tx.ScanAsync(Range).GetAsyncEnumerator();
            await open.MoveNextAsync();
            return open;
        });
        await Assert.ThrowsAsync<InvalidOperationException>(() => items.MoveNextAsync().AsTask());
    }

    [Fact]
    public async Task Too_many_bytes_of_bounds_are_refused()
    {
        var tenant = await CreateAsync(5);
        var refusal = await Assert.ThrowsAsync<LimitExceededException>(() => tenant.TransactAsync(async tx =>
        {
            for (var i = 0; i < 20; i++)
                await tx.CountAsync(KeyRange.Prefix(new string('k', 60_000 + i)));
        }));
        Assert.StartsWith("The bounds", refusal.Message, StringComparison.Ordinal);
    }

    internal static async Task<string> NamesAsync(TenantTransaction transaction, ScanOptions options = default) =>
        string.Join(' ', await transaction.ScanAsync(Range, options).Select(item => item.Name).ToListAsync());

    internal static async Task<Tenant> FillAsync(Tenant tenant)
    {
        for (var i = 2; i <= 6; i += 2)
            await tenant.PutAsync($"b{i}", "old");
        return tenant;
    }

    private async Task<Tenant> CreateAsync(int partitions) =>
        await FillAsync(await _tenants.CreateAsync($"tenant{++_created}", new TenantSettings { Partitions = partitions }));
}
