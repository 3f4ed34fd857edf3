using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Properties.State.Hashes;

namespace RaftKv.Tests.Properties.State.Sets;

/// <summary>Draws commands whose sets overlap, and lie on both sides of 64 members.</summary>
internal sealed class SetSteps(SeededRandom random) : IModelSteps
{
    private const int Names = 100;

    public HashStep Next(IReadOnlyList<string> keys, long time)
    {
        var (key, other) = (keys[random.Below(keys.Count)], keys[random.Below(keys.Count)]);
        string[] sources = [.. Enumerable.Range(0, random.Between(1, 4)).Select(_ => keys[random.Below(keys.Count)])];
        return random.Below(32) switch
        {
            < 9 => Add(key),
            < 11 => Remove(key),
            < 14 => Pop(key),
            < 19 => Move(key, other),
            < 23 => Store(key, sources),
            < 27 => Combine(sources),
            27 => HashSteps.Delete(key),
            28 => HashSteps.Set(key),
            29 => new HashSteps(random).Rename(key, other),
            _ => HashSteps.Expire(key, time + random.Between(-2, 60)),
        };
    }

    /// <summary>The commands end with reads, which must see the transaction's own writes.</summary>
    public List<HashStep> NextTransaction(string[] keys, long time) =>
        [.. Enumerable.Range(0, random.Between(1, 5)).Select(_ => Next(keys, time)), Pop(keys[0]), Combine(keys), .. keys.Select(ReadAll)];

    public HashStep NextRead(string key) => random.Chance(500) ? ReadAll(key) : Combine([key, key]);

    public HashStep ReadAll(string key) => OnSets([key], into => ElementScanCommand.Encode(into, ValueKind.Set, Bytes(key), ElementPage.All),
        (_, sets) => $"{(sets[0].IsLarge, sets[0].ExpireAt, sets[0].Bytes)} {string.Join(',', sets[0].Fields.Keys)}",
        static result =>
        {
            var set = new CollectionResult(result);
            return $"{(set.IsLarge, set.ExpireAt, set.Bytes)} {Show(set.Items)}";
        });

    private HashStep Add(string key)
    {
        var names = Range();
        return OnSets([key], into =>
        {
            ElementPutCommand.Encode(into, ValueKind.Set, Bytes(key), Bytes(names[^1]), []);
            names.ForEach(name => ElementPutCommand.AddElement(into, Bytes(name), []));
        }, (model, sets) => (model[key] = With(sets[0], names)).Fields.Count - sets[0].Fields.Count, Number);
    }

    private HashStep Remove(string key)
    {
        var names = Range();
        return OnSets([key], into =>
        {
            ElementRemoveCommand.Encode(into, ValueKind.Set, Bytes(key), Bytes(names[^1]));
            names.ForEach(name => ElementRemoveCommand.AddElement(into, Bytes(name)));
        }, (model, sets) => sets[0].Fields.Count - (model[key] = Without(sets[0], names)).Fields.Count, Number);
    }

    private HashStep Pop(string key)
    {
        var (count, seed) = (new[] { 0, 1, 1, 2, 20, 70, long.MaxValue }[random.Below(7)], (long)random.Next());
        return OnSets([key], into => SetPopCommand.Encode(into, Bytes(key), count, seed), (model, sets) =>
        {
            var members = sets[0].Fields.Keys.ToList();
            var popped = RandomPositions.Draw(Math.Min(count, members.Count), members.Count, seed).Order().Select(i => members[(int)i]).ToList();
            model[key] = Without(sets[0], popped);
            return string.Join(',', popped);
        }, static result => Show(result.Body));
    }

    private HashStep Move(string from, string to)
    {
        var name = Name(random.Below(random.Chance(500) ? 2 : Names));
        return OnSets([from], into => SetMoveCommand.Encode(into, Bytes(from), Bytes(to), Bytes(name)), (model, sets) =>
        {
            if (!sets[0].Fields.IsEmpty && model[to] is { Text: not null })
                return ResultStatus.WrongKind;
            if (!sets[0].Fields.ContainsKey(name))
                return 0;
            if (from != to)
                (model[from], model[to]) = (Without(sets[0], [name]), With(model[to] ?? new(), [name]));
            return 1;
        }, Number);
    }

    private HashStep Combine(string[] keys)
    {
        var (operation, limit) = ((SetOperator)random.Below(3), random.Chance(700) ? 0 : random.Between(1, 80));
        return OnSets(keys, into =>
        {
            SetCombineCommand.Encode(into, operation, limit);
            Array.ForEach(keys, key => SetCombineCommand.AddKey(into, Bytes(key)));
        }, (_, sets) => limit == 0 ? string.Join(',', Combine(operation, sets)) : Math.Min(limit, Combine(operation, sets).Count),
            result => limit == 0 ? Show(result.Body) : Number(result));
    }

    private HashStep Store(string target, string[] keys)
    {
        var operation = (SetOperator)random.Below(3);
        return OnSets(keys, into =>
        {
            SetStoreCommand.Encode(into, operation, Bytes(target));
            Array.ForEach(keys, key => SetStoreCommand.AddKey(into, Bytes(key)));
        }, (model, sets) => (model[target] = With(new(), Combine(operation, sets))).Fields.Count, Number);
    }

    private static List<string> Combine(SetOperator operation, ModelValue[] sets) =>
    [
        .. sets.Select(set => set.Fields.Keys).Aggregate((a, b) =>
            operation == SetOperator.Union ? a.Union(b) : operation == SetOperator.Difference ? a.Except(b) : a.Intersect(b))
            .Order(StringComparer.Ordinal),
    ];

    private static HashStep OnSets(
        string[] keys, Action<PooledBuffer> encode, Func<HashModel, ModelValue[], object> run, Func<CommandResult, string> describe) =>
        new(encode, model => Array.ConvertAll(keys, key => model[key] ?? new()) is var sets && Array.TrueForAll(sets, set => set.Text is null)
            ? run(model, sets) : ResultStatus.WrongKind, describe);

    private static ModelValue With(ModelValue set, List<string> names) =>
        set.With(set.Fields.SetItems(names.Select(n => KeyValuePair.Create(n, ""))));

    private static ModelValue Without(ModelValue set, List<string> names) => set.With(set.Fields.RemoveRange(names));

    private List<string> Range()
    {
        var (first, count) = (random.Chance(500) ? 0 : random.Below(Names), new[] { 1, 1, 2, 5, 30, 64, 65, Names }[random.Below(8)]);
        return [.. Enumerable.Range(first, count).Select(number => Name(number % Names))];
    }

    private static string Name(int number) => number == 0 ? "" : $"m{number}";

    private static string Show(ReadOnlySpan<byte> list)
    {
        var names = new List<string>();
        for (var members = new ElementList(list); members.MoveNext();)
            names.Add(Encoding.ASCII.GetString(members.Name));
        return string.Join(',', names);
    }

    private static string Number(CommandResult result) => $"{result.Number}";

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text);
}
