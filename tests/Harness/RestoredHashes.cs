using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness.State;

namespace RaftKv.Tests.Harness;

/// <summary>Compares the hashes of a restored tenant with the expected ones.</summary>
internal static class RestoredHashes
{
    /// <summary>Returns the first difference in words; null if there is none.</summary>
    /// <param name="expected">Fields in the form "name=value" and in the order of their names, by key.</param>
    /// <param name="elements">Number of fields in the large ones. A restore leaves no garbage.</param>
    public static async Task<string?> CompareAsync(
        SeparateGroups groups, TenantDirectory tenants, string tenant, Dictionary<string, string[]> expected, long elements)
    {
        var map = tenant == TenantRecord.Default ? null : new TenantMap((await tenants.ReadLocalRecordAsync(tenant, default))!);
        var routes = map?.Record.Partitions.Select(p => p.Route).ToList() ?? [PartitionRoute.Default];
        if (routes.Select(r => CollectionCheck.FindProblem(groups[r.Group].State, r.Partition)).FirstOrDefault(p => p is not null) is { } problem)
            return problem;
        foreach (var (name, fields) in expected)
        {
            var key = Encoding.UTF8.GetBytes(name);
            var found = await PendingOperation<string[]>.SendAsync(
                groups, map?.RouteOf(KeyPartitioner.HashOf(key)) ?? PartitionRoute.Default, OperationKind.Read, TimeSpan.FromSeconds(5),
                into => ElementScanCommand.Encode(into, ValueKind.Hash, key, ElementPage.All), ReadFields, default);
            if (!found.SequenceEqual(fields))
                return $"hash {name} has other fields";
        }

        var stored = routes.Sum(r => groups[r.Group].State.CountElements(new Space(r.Partition, Keyspace.Elements)));
        return stored == elements ? null : $"the tenant has {stored} elements instead of {elements}";
    }

    private static string[] ReadFields(Operation operation)
    {
        var fields = new List<string>();
        for (var list = new ElementList(new CollectionResult(new CommandResult(operation.Result.Span)).Items); list.MoveNext();)
            fields.Add($"{Encoding.UTF8.GetString(list.Name)}={Encoding.UTF8.GetString(list.Value)}");
        return [.. fields];
    }
}
