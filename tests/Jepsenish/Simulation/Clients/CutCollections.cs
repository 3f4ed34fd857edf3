using System.Globalization;
using System.Text;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Workloads;
using Elements = System.Collections.Generic.List<(string Name, string Value)>;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Checks the stored elements of a tenant's collections at a cut.</summary>
internal static class CutCollections
{
    /// <exception cref="SimulationViolationException">The elements contradict each other, or are not those of one moment.</exception>
    public static void Check(string where, TenantContent content)
    {
        HashWorkload.Check(where, content.Collections
            .Where(c => content.Records[c.Key].Kind == ValueKind.Hash && !c.Key.StartsWith(CollectionWorkload.QueueName, StringComparison.Ordinal))
            .ToDictionary());
        foreach (var (key, elements) in content.Collections)
        {
            var problem = content.Records[key].Kind switch
            {
                _ when elements.Count == 0 => "has no elements",
                ValueKind.SortedSet when !HasBothRecords(elements) => "has a member whose two records differ",
                ValueKind.Stream when !HasOwners(elements) => "has other pending entries than its consumers",
                _ => null,
            };
            if (problem is not null)
                throw new SimulationViolationException($"{key} of {where} {problem}");
        }

        if (ReadQueue(content).FindProblem() is { } contradiction)
            throw new SimulationViolationException($"{CollectionWorkload.QueueName} of {where}: {contradiction}");
    }

    /// <summary>See <see cref="SortedSetFormat"/>.</summary>
    private static bool HasBothRecords(Elements elements) => Part(elements, SortedSetFormat.ByMember)
        .Select(member => member.Value + member.Name).Order(StringComparer.Ordinal)
        .SequenceEqual(Part(elements, SortedSetFormat.ByScore).Select(member => member.Name));

    /// <summary>See <see cref="StreamNames"/>. The streams of the workload have one group.</summary>
    private static bool HasOwners(Elements elements) => Part(elements, StreamNames.Owned([])[0])
        .Select(owned => owned.Name[^StreamId.Size..]).Order(StringComparer.Ordinal)
        .SequenceEqual(Part(elements, StreamNames.Pending([])[0]).Select(pending => pending.Name[^StreamId.Size..]));

    private static QueueContent ReadQueue(TenantContent content)
    {
        var keys = new QueueKeys(CollectionWorkload.QueueName);
        return new QueueContent(
            [.. Part(Of(keys.Stream), StreamNames.Entries[0]).Select(entry => FirstValue(entry.Value))],
            Of(keys.Waiting).ConvertAll(element => element.Value), Of(keys.Done).ConvertAll(element => element.Value),
            Of(keys.Set).ConvertAll(element => element.Name), Of(keys.Hash).Sum(field => long.Parse(field.Value, CultureInfo.InvariantCulture)),
            Part(Of(keys.SortedSet), SortedSetFormat.ByMember).Sum(m => (long)SortedSetFormat.ReadScore(Encoding.Latin1.GetBytes(m.Value))));

        Elements Of(string key) => content.Collections.GetValueOrDefault(key) ?? [];
    }

    /// <summary>Returns the elements whose names begin with a byte, without that byte.</summary>
    private static IEnumerable<(string Name, string Value)> Part(Elements elements, byte first) =>
        elements.Where(element => element.Name[0] == first).Select(element => (element.Name[1..], element.Value));

    private static string FirstValue(string entry)
    {
        var fields = new ElementList(Encoding.Latin1.GetBytes(entry));
        return fields.MoveNext() ? Encoding.Latin1.GetString(fields.Value) : "";
    }
}
