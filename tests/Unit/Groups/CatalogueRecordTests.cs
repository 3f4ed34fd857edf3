using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster.Balancing;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Remote;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Catalogue records of a later version, which this program reads and writes again.</summary>
public sealed class CatalogueRecordTests
{
    private static readonly TenantPartition Partition = new(7, 2);

    /// <summary>One record of each kind, with an object in every possible place, and a change as nodes make it.</summary>
    private static readonly Dictionary<Type, (byte[] Json, Func<byte[], byte[]> Rewrite)> Records = new()
    {
        [typeof(TenantRecord)] = (
            new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [Partition] }.Write(),
            json => TenantRecord.Read(json) is var record
                ? (record with { MaxKeys = 5 }).With(0, record.Partitions[0] with { Group = 3 }).Write() : []),
        [typeof(TokenRecord)] = (new TokenRecord("web", "read-only", 1).Write(), json => (TokenRecord.Read(json) with { Expires = 5 }).Write()),
        [typeof(AuditRecord)] = (
            new AuditRecord(1, "ops", "a:1", "n1", "dropTenant", "DELETE").Write(),
            json => (AuditRecord.Read(json) with { Outcome = "204" }).Write()),
        [typeof(TenantChange)] = (new TenantChange("orders", 7, [Partition]).Write(), json =>
            (TenantChange.Read(json) with { IsDrop = true }).Write()),
        [typeof(PartitionMoveRecord)] = (
            (new PartitionMoveRecord("orders", 7, 7, 0, 2, 3) { Halves = [new(8, 3, 1), new(9, 4, 1)] }).Write(),
            json => (PartitionMoveRecord.Read(json) with { SentBytes = 5 }).Write()),
        [typeof(RestoreRecord)] = (new RestoreRecord(7, ["orders"], [Partition]).Write(), json =>
            (RestoreRecord.Read(json) with { IsCancelled = true }).Write()),
        [typeof(GroupMap)] = (GroupMap.CreateFirst(2, 3).WithZone(1, "a").Write(), json =>
            GroupMap.Read(json).WithZone(1, "b") is var map
                ? map.With(map.Find(1)! with { Weight = 3 }).WithReplicationFactor(3).Without(2).Write() : []),
        [typeof(AbandonedTransaction)] = (
            new AbandonedTransaction(1, [2], "orders").Write(), json => (AbandonedTransaction.Read(json) with { Groups = [2, 3] }).Write()),
        [typeof(AbsencesRecord)] = (
            new AbsencesRecord([new(2, 60_000, 7)]).Write(),
            json => AbsencesRecord.Read(json) is var record ? (record with { Members = [record.Members[0] with { Ms = 1 }] }).Write() : []),
        [typeof(LevelRecord)] = (new LevelRecord(1, [2, 3]).Write(), json => (LevelRecord.Read(json) with { Awaits = [3] }).Write()),
        [typeof(FailoverLedger)] = (
            new FailoverLedger([new(1, 5, 1, 2, "connection", 0, 1, 2, 3)], [new(1, 4, [new(202612, 1, 6)])]).Write(),
            json => FailoverLedger.Read(json) is var ledger
                ? (ledger with { Earlier = [.. ledger.Earlier.Select(g => g with { Term = 9 })] }).Write() : []),
        [typeof(CommandsRecord)] = (
            new CommandsRecord([new(1, ["a"])]).Write(),
            json => CommandsRecord.Read(json) is var record
                ? (record with { Members = [.. record.Members.Select(m => m with { Names = [] })] }).Write() : []),
        [typeof(DeclarationsRecord)] = (
            new DeclarationsRecord([new(1, [new("p/", "age")], [new("p/", "email", "shop")])]).Write(),
            json => DeclarationsRecord.Read(json) is var record ? (record with { Members = [record.Members[0] with { Number = 2 }] }).Write() : []),
        [typeof(BackupsRecord)] = (
            new BackupsRecord([new("n1", default) { Newest = new(default, default) }], new(default, default)).Write(),
            json => BackupsRecord.Read(json) is var record ? record.With(record.Archives[0] with { IsWriter = true }).Write() : []),
        [typeof(BalanceRecord)] = (
            new BalanceRecord([new(default, "shop", "moves")], new("waits")).Write(),
            json => BalanceRecord.Read(json) is var record ? (record with { Actions = [record.Actions[0] with { Partition = 1 }] }).Write() : []),
        [typeof(LivesRecord)] = (LivesRecord.Empty.With(new(default, 7)).Write(), json => LivesRecord.Read(json).WithLoss().Write()),
        [typeof(MembersRecord)] = (
            new MembersRecord(2, [new(1, "n1", "a:1")], [new(2, "n2", "a:2")]).Write(),
            json => MembersRecord.Read(json) is var record
                ? (record with { Version = 3, Members = [.. record.Members.Select(m => m with { Drains = true })] }).Write() : []),
    };

    public static TheoryData<string> Names => [.. Records.Keys.Select(t => t.Name)];

    [Theory]
    [MemberData(nameof(Names))]
    public void Fields_that_this_program_does_not_know_are_kept_in_every_object(string name)
    {
        var (json, rewrite) = Records.Single(r => r.Key.Name == name).Value;
        var later = JsonNode.Parse(json)!;
        var marks = Mark(later, 0);
        Assert.Contains("known to a later version", later.ToJsonString(), StringComparison.Ordinal);
        var written = JsonNode.Parse(rewrite(JsonSerializer.SerializeToUtf8Bytes(later)))!;
        // A group was removed with all its fields.
        Assert.Equal(name == nameof(GroupMap) ? marks - 1 : marks, CountMarks(written));
        // Without such fields the record is written as before.
        Assert.DoesNotContain("nknown", JsonNode.Parse(rewrite(json))!.ToJsonString(), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Names))]
    public void A_record_that_needs_a_later_version_is_neither_read_nor_written(string name)
    {
        var (json, rewrite) = Records.Single(r => r.Key.Name == name).Value;
        var record = JsonNode.Parse(json)!.AsObject();
        record["needs"] = FeatureLevel.Current;
        Assert.Equal(FeatureLevel.Current, (int?)JsonNode.Parse(rewrite(JsonSerializer.SerializeToUtf8Bytes(record)))!["needs"]);
        // Independent of the change.
        var refusal = Assert.Throws<JsonException>(() =>
            rewrite(JsonSerializer.SerializeToUtf8Bytes(new JsonObject { ["id"] = "text", ["needs"] = FeatureLevel.Current + 1 })));
        Assert.EndsWith($"needs feature level {FeatureLevel.Current + 1}, and this program has level {FeatureLevel.Current}: "
            + "upgrade RaftKv on this node.", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>The generated code that writes records reveals a new kind of record.</summary>
    [Fact]
    public void Every_record_of_the_catalogue_is_tested_here_and_all_its_objects_keep_unknown_fields()
    {
        Type[] messages =
            [typeof(JoinRequest), typeof(JoinAnswer), typeof(DirectoryCall), typeof(DirectoryReply), typeof(NodeLoad), typeof(LoadReport)];
        var written = new[] { typeof(GroupMap), typeof(MembersRecord) }.SelectMany(t => t.Assembly.GetTypes())
            // No program writes the records of a backup again. Indexes are a tenant's data, and refuse another version of their format.
            .Where(t => t.BaseType == typeof(JsonSerializerContext) && t != typeof(BackupJson) && t != typeof(IndexJson))
            .SelectMany(c => c.GetCustomAttributesData().Where(a => a.AttributeType == typeof(JsonSerializableAttribute))
                .Select(a => (Type)a.ConstructorArguments[0].Value!)).Except(messages);
        Assert.Equal(Records.Keys.OrderBy(t => t.Name), written.OrderBy(t => t.Name));
        Assert.All(Records.Keys.SelectMany(ObjectsIn).Distinct(), type =>
            Assert.Contains(type.GetProperties(), p => p.GetCustomAttribute<JsonExtensionDataAttribute>() is not null));
    }

    /// <summary>
    /// The types of a record's objects. A <see cref="PartitionRoute"/> is a value of two numbers and gets no further
    /// fields.
    /// </summary>
    private static IEnumerable<Type> ObjectsIn(Type type)
    {
        if (type.IsGenericType)
            return type.GetGenericArguments().SelectMany(ObjectsIn);
        if (type.Namespace?.StartsWith("RaftKv", StringComparison.Ordinal) != true || type == typeof(PartitionRoute) || type == typeof(UnknownFields))
            return [];
        return type.GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Where(p => p.GetCustomAttribute<JsonIgnoreAttribute>() is null or { Condition: not JsonIgnoreCondition.Always })
            .SelectMany(p => ObjectsIn(p.PropertyType)).Append(type);
    }

    /// <summary>Adds a field to every object, and returns the number of objects.</summary>
    private static int Mark(JsonNode? node, int marks)
    {
        if (node is JsonArray array)
            return array.Aggregate(marks, (count, element) => Mark(element, count));
        if (node is not JsonObject of)
            return marks;
        marks = of.ToList().Aggregate(marks, (count, field) => Mark(field.Value, count));
        of["later"] = new JsonObject { ["is"] = "known to a later version" };
        return marks + 1;
    }

    private static int CountMarks(JsonNode node) => node.ToJsonString().Split("known to a later version").Length - 1;
}
