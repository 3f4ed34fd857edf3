using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The names, limits, tokens and guards that a restore plans for a backup with several of each.</summary>
public sealed class RestoredSettingsTests
{
    private static readonly BackupTenant[] Saved =
    [
        new() { Name = "default", Partitions = [] }, Tenant("default:0:3", Record(2)), Tenant("shop", Limited(20)), Tenant("shop:20:2", Limited(30)),
        Tenant("shop:20:15", Limited(40)), Tenant("shop2", Record(50)), Tenant("shop2:50:1", Record(51)), Tenant("shop2:20:4", Record(52)),
    ];

    [Theory]
    [InlineData("", null, "default/0 default/3 shop/0 shop/2 shop/15 shop2/0 shop2/1")]
    [InlineData("shop", null, "shop/0 shop/2 shop/15")]
    [InlineData("shop2 default", null, "default/0 default/3 shop2/0 shop2/1")]
    [InlineData("shop2 shop2", null, "shop2/0 shop2/1")]
    [InlineData("shop", "copy", "copy/0 copy/2 copy/15")]
    [InlineData("default", "copy", "copy/0 copy/3")]
    public void Each_chosen_tenant_comes_with_all_its_databases(string tenants, string? name, string targets) =>
        Assert.Equal(targets, string.Join(' ', Plan(tenants, name).Select(t => $"{t.Tenant}/{t.Database}")));

    [Theory]
    [InlineData("shop gone shop2", null, "The backup has no tenant gone. It has default, shop, shop2.")]
    [InlineData("Shop", null, "The backup has no tenant Shop.")]
    [InlineData("shop:20:2", null, "The backup has no tenant shop:20:2.")]
    [InlineData("", "copy", "Another name needs exactly one")]
    [InlineData("shop shop2", "copy", "Another name needs exactly one")]
    [InlineData("shop", "a:b", "A tenant's name has")]
    public void A_choice_that_does_not_fit_is_refused(string tenants, string? name, string message) =>
        Assert.StartsWith(message, Assert.Throws<RestoreException>(() => Plan(tenants, name)).Message, StringComparison.Ordinal);

    [Fact]
    public void Only_the_default_tenant_loses_its_quotas_and_only_its_first_database_its_partitions()
    {
        Assert.Equal([Limited(20).Write(), Limited(30).Write(), Limited(40).Write()], Plan("shop", "copy").Select(t => t.Record.Write()));
        var plan = Plan("shop", "default");
        Assert.All(plan, t => Assert.True(t.Record is
        { MaxBytes: 0, MaxKeys: 0, MaxElements: 0, MaxValueBytes: 0, MaxOperationsPerSecond: 5, MaxConnections: 6, Weight: 7 }));
        Assert.Equal(
            [(1, 0, true), (2, 4, false), (2, 4, false)], plan.Select(t => (t.Record.Partitions.Count, t.Record.TargetPartitionCount, t.IsDefault)));
        Assert.Equal([false, true], Plan("default").Select(t => t.HasSettings));
    }

    [Fact]
    public void All_tokens_of_a_tenant_are_planned_and_an_unreadable_record_is_refused()
    {
        var tenant = Saved[2] with { Tokens = [Token("a"), Token("b")] };
        Assert.Equal([("#a", "a"), ("#b", "b")], RestorePlan.Create([tenant], new())[0].Target.Tokens.Select(t => (t.Hash, t.Record.Name)));
        Assert.Throws<RestoreException>(
            () => RestorePlan.Create([tenant with { Tokens = [Token("a"), Token("b") with { Record = Json("1"u8) }] }], new()));
        Assert.Throws<RestoreException>(() => RestorePlan.Create([Saved[0], tenant with { Record = Json("{}"u8) }], new()));

        static BackupToken Token(string name) => new() { Hash = $"#{name}", Record = Json(new TokenRecord(name, "read-only", 1).Write()) };
    }

    [Fact]
    public void Each_limit_that_is_not_restored_causes_a_notice()
    {
        var plain = Record(9);
        TenantRecord[] quotas =
            [plain with { MaxBytes = 1 }, plain with { MaxKeys = 1 }, plain with { MaxElements = 1 }, plain with { MaxValueBytes = 1 }];
        TenantRecord[] others = [plain with { MaxOperationsPerSecond = 1 }, plain with { MaxConnections = 1 }, plain with { Weight = 1 }];
        foreach (var record in quotas.Concat(others))
        {
            Assert.Equal(1, Count(record, new("shop", 0, record) { Replaced = plain }));
            Assert.Equal(0, Count(record, new("shop", 0, record) { Replaced = record with { Id = 3 } }));
            Assert.Equal(0, Count(record, new("shop", 1, record) { Replaced = plain }));
            Assert.Equal(0, Count(record, new("shop", 0, record)));
            Assert.Equal(quotas.Contains(record) ? 1 : 0, Count(record, new("default", 0, plain)));
        }

        Assert.Equal(0, Count(plain, new("shop", 0, Record(9, 2))));
        Assert.Equal(1, Count(plain, new("shop", 0, Record(9, 3))));
        Assert.Equal(0, Count(plain, new("shop", 0, Record(9, 3)) { Replaced = plain }));

        static int Count(TenantRecord saved, RestoredTenant target) => RestorePlan.FindMisfits(Tenant("shop", saved), target, groups: 2).Count();
    }

    [Theory]
    [InlineData(0, null)]
    [InlineData(1, "1.")]
    [InlineData(10, "1, 2, 3, 4, 5, 6, 7, 8, 9, 10.")]
    [InlineData(11, "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 1 more.")]
    public void A_notice_names_ten_tokens(int count, string? names) =>
        Assert.Equal(
            names, RestorePlan.DescribeTokens([], [.. Enumerable.Range(1, count).Select(i => $"{i}")], []).SingleOrDefault()?.Split(": ")[1]);

    [Theory]
    [InlineData(1, 1)]
    [InlineData(1, 2)]
    [InlineData(3, 1)]
    [InlineData(3, 2)]
    [InlineData(2, 4)]
    public void Each_guard_goes_to_the_partition_of_its_lock_and_outdated_copies_are_left_out(int before, int after)
    {
        var (from, to) = (new TenantMap(Record(10, before)), new TenantMap(Record(20, after)));
        var tags = Enumerable.Range(10, 30).Select(i => $"{{{i}}}").ToList();
        var source = Tenant("shop", from.Record) with
        {
            Partitions = [.. Enumerable.Range(0, before).Select(i => Guarded(tags.Select(t => (t, t + (IndexOf(from, t) == i ? "lock" : "old")))))],
        };
        var guards = RestorePlan.GuardsOf(source, to);
        Assert.Equal(after, guards.Length);
        Assert.All(guards, (found, i) => Assert.Equal(
            tags.Where(t => IndexOf(to, t) == i).Select(t => (t, t + "lock")),
            found.All.Select(g => (Encoding.UTF8.GetString(g.Prefix), Encoding.UTF8.GetString(g.Lock)))));

        static int IndexOf(TenantMap map, string key) => map.IndexOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key)));
    }

    [Fact]
    public void A_guard_without_the_tag_of_its_lock_needs_one_partition_and_damaged_guards_are_refused()
    {
        var source = Saved[0] with { Partitions = [Guarded([("{a}", "{a}lock"), ("{b}", "{c}lock")])] };
        Assert.Equal(2, Assert.Single(RestorePlan.GuardsOf(source, new(Record(9)))).All.Count);
        Assert.Throws<RestoreException>(() => RestorePlan.GuardsOf(source, new(Record(9, 2))));
        var damaged = Saved[2] with { Partitions = [new() { Number = 20 }, new() { Number = 21, Guards = [9] }] };
        Assert.Throws<RestoreException>(() => RestorePlan.GuardsOf(damaged, new(Record(9))));
    }

    [Theory]
    [InlineData("", 5, ValueKind.Bytes, FeatureLevel.First)]
    [InlineData("Bytes Hash Bytes", 5, ValueKind.Hash, 3)]
    [InlineData("Hash Queue Set", 4, ValueKind.Queue, 4)]
    [InlineData("Hash Queue Set", 5, ValueKind.Queue, 5)]
    [InlineData("Hash parcel", 4, ValueKind.Hash, 3)]
    [InlineData("Hash parcel", 5, ValueKind.Queue, 5)]
    public void The_record_with_the_highest_level_decides_wherever_it_stands(string kinds, int backupLevel, ValueKind newest, int level)
    {
        using var records = new PooledBuffer();
        foreach (var name in Words(kinds))
        {
            var key = Enum.TryParse<ValueKind>(name, out var kind) ? "k"u8 : "\0new-message:q0000000000000001"u8;
            TransferredRecords.Write(records, key, new RecordHeader(1, 0, kind), []);
        }

        Assert.Equal((newest, level), RestorePlan.FindNewestKind(records.Span, backupLevel));
    }

    [Theory]
    [InlineData("here", "", true)]
    [InlineData("older", "", true)]
    [InlineData("old", "", true)]
    [InlineData("other", "", false)]
    [InlineData("here", "default shop shop2", false)]
    public void A_rollback_leaves_out_all_namesakes_with_their_databases(string source, string tenants, bool areLeftOut)
    {
        var present = new TenantOrigins("here", ["older", "old"], [new("shop", 70, "here/70"), new("shop2", 71, "here/71")]);
        var found = present.FindNamesakes(Plan(tenants), source, new() { Tenants = Words(tenants) });
        Assert.Equal(["shop", "shop2"], found.Names);
        Assert.Equal((2, areLeftOut ? 2 : 7), (found.Notices.Count(), found.Filter(Plan(tenants)).Count));
        Assert.Equal(areLeftOut, Xunit.Record.Exception(() => found.Filter(Plan("shop shop2"))) is RestoreException);
        Assert.Empty(present.FindNamesakes(Plan(tenants), source, new() { IsInitial = true }).Names);
        Assert.Empty(present.FindNamesakes(Plan("shop", "shop2"), source, new() { Tenants = ["shop"], As = "shop2" }).Names);
        Assert.Single(present.FindNamesakes(Plan("shop", "shop"), source, new() { Tenants = ["shop"], As = "shop" }).Names);
    }

    [Theory]
    [InlineData("here", 20, "old/5", true, 0)]
    [InlineData("here", 70, "here/20", true, 0)]
    [InlineData("here", 70, "here/70", false, 1)]
    [InlineData("old", 70, "old/20", true, 1)]
    [InlineData("old", 20, "here/20", false, 1)]
    public void Only_a_rollback_to_a_tenants_own_past_leaves_out_the_saved_tokens(string source, uint id, string origin, bool isSame, int tokens)
    {
        var present = new TenantOrigins("here", [], [new("first", 1, "here/1"), new("shop", id, origin)]);
        var tenant = new RestoredTenant("shop", 0, Record(20) with { TokenHashes = ["a"] })
        {
            Replaced = Record(id) with { Origin = origin }, Tokens = [new("b", new("b", "read-only", 1))],
        };
        var restored = present.WithoutOwnTokens(tenant, source);
        Assert.Equal((tokens, tokens), (restored.Tokens.Count, restored.Record.TokenHashes.Count));
        Assert.Equal(isSame, present.FindNamesakes([tenant], source, new()).Names.Count == 0);
        Assert.True(present.KnowsAll([tenant, tenant with { Database = 1, Replaced = Record(99) }, tenant with { Replaced = Record(0) }]));
        Assert.False(present.KnowsAll([tenant, tenant with { Replaced = Record(99) }]));
    }

    [Fact]
    public void A_tenant_keeps_its_first_origin_and_a_copy_has_none()
    {
        var once = Plan("").ConvertAll(t => TenantOrigins.WithOrigin(t, "a", new()));
        Assert.Equal(",,a/20,,,a/50,", string.Join(',', once.Select(t => TenantOrigins.WithOrigin(t, "b", new()).Record.Origin)));
        Assert.Null(TenantOrigins.WithOrigin(once[2], "b", new() { Tenants = ["shop"], As = "copy" }).Record.Origin);
    }

    private static string[] Words(string text) => text.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static List<RestoredTenant> Plan(string tenants, string? name = null) =>
        [.. RestorePlan.Create(Saved, new() { Tenants = Words(tenants), As = name }).Select(t => t.Target)];

    private static JsonElement Json(ReadOnlySpan<byte> text) => JsonSerializer.Deserialize<JsonElement>(text);

    private static BackupTenant Tenant(string name, TenantRecord record) => new() { Name = name, Record = Json(record.Write()), Partitions = [] };

    private static TenantRecord Record(uint id, int partitions = 1) => new()
    {
        Id = id, InitialPartitionCount = partitions,
        Partitions = [.. Enumerable.Range(0, partitions).Select(i => new TenantPartition(id + (uint)i, 1))],
    };

    private static TenantRecord Limited(uint id) => Record(id, 2) with
    {
        MaxBytes = 10,
        MaxKeys = 20,
        MaxElements = 30,
        MaxValueBytes = 40,
        MaxOperationsPerSecond = 5,
        MaxConnections = 6,
        Weight = 7,
        TargetPartitionCount = 4,
    };

    private static BackupPartition Guarded(IEnumerable<(string Prefix, string Lock)> guards)
    {
        using var bytes = new PooledBuffer();
        guards.Aggregate(PartitionGuards.None, (all, g) => all.With(Encoding.UTF8.GetBytes(g.Prefix), Encoding.UTF8.GetBytes(g.Lock))).Write(bytes);
        return new() { Number = 0, Guards = bytes.Span.ToArray() };
    }
}
