using System.Globalization;
using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.State.Hashes;

/// <summary>A command, and the same command for a <see cref="HashModel"/>.</summary>
/// <param name="Encode">Appends the command.</param>
/// <param name="Run">Changes the model and returns the expected result: a status without a body, or the text of an Ok body.</param>
/// <param name="Describe">Returns the text of an Ok body. It is called after <paramref name="Run"/>.</param>
internal sealed record HashStep(Action<PooledBuffer> Encode, Func<HashModel, object> Run, Func<CommandResult, string> Describe);

/// <summary>Draws commands whose hashes lie on both sides of 64 fields and of 1 KiB.</summary>
internal sealed class HashSteps(SeededRandom random) : IModelSteps
{
    private const int Names = 100;

    public static HashStep Clear { get; } = new(ClearCommand.Encode, static model => Done(model.Clear), Nothing);

    /// <summary>Draws a command on some of the keys.</summary>
    public HashStep Next(IReadOnlyList<string> keys, long time)
    {
        var (key, other) = (keys[random.Below(keys.Count)], keys[random.Below(keys.Count)]);
        return random.Below(24) switch
        {
            < 7 => Put(key),
            < 10 => Remove(key),
            10 => Increment(key),
            11 => Delete(key),
            12 => Set(key),
            < 16 => Rename(key, other),
            16 => Expire(key, random.Chance(300) ? 0 : time + random.Between(-2, 60)),
            17 => PutAny(key, random.Chance(700) ? 0 : time + random.Between(-2, 60)),
            _ => NextRead(key),
        };
    }

    /// <summary>Draws commands on two keys. They end with reads of both, which must see the transaction's own writes.</summary>
    public List<HashStep> NextTransaction(string[] keys, long time) =>
    [
        .. Enumerable.Range(0, random.Below(4)).Select(_ => Next(keys, time)),
        random.Chance(500) ? Remove(keys[0]) : Rename(keys[0], keys[1]),
        .. keys.Select(All),
    ];

    public HashStep NextRead(string key) => random.Below(6) switch
    {
        0 => Get(key),
        1 => GetAny(key),
        2 => Require(key),
        3 => Sample(key),
        4 => Scan(key, random.Chance(500) ? "" : "f1", Name(random.Below(Names)), random.Chance(500), (uint)random.Between(1, 20)),
        _ => All(key),
    };

    public HashStep ReadAll(string key) => All(key);

    public static HashStep All(string key) => Scan(key, "", "", exclusive: false, uint.MaxValue);

    private HashStep Put(string key)
    {
        var fields = Range().ConvertAll(name => KeyValuePair.Create(name, Value(random.Chance(20))));
        if (random.Chance(300))
            fields.Add(new(fields[0].Key, Value(isLong: true)));
        var condition = random.Chance(800) ? ElementCondition.None : (ElementCondition)random.Between(1, 2);
        return OnHash(key, into =>
        {
            ElementPutCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(fields[0].Key), Bytes(fields[0].Value), condition);
            foreach (var (name, value) in fields.Skip(1))
                ElementPutCommand.AddElement(into, Bytes(name), Bytes(value));
        }, (model, hash) =>
        {
            if (condition != ElementCondition.None && fields.Exists(f => hash.Fields.ContainsKey(f.Key) == (condition == ElementCondition.IfAbsent)))
                return ResultStatus.ConditionFailed;
            return (model[key] = hash.With(hash.Fields.SetItems(fields))).Fields.Count - hash.Fields.Count;
        }, Number);
    }

    private HashStep Remove(string key)
    {
        var names = Range();
        return OnHash(key, into =>
        {
            ElementRemoveCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(names[^1]));
            names.ForEach(name => ElementRemoveCommand.AddElement(into, Bytes(name)));
        }, (model, hash) => hash.Fields.Count - (model[key] = hash.With(hash.Fields.RemoveRange(names))).Fields.Count, Number);
    }

    private HashStep Increment(string key)
    {
        var (name, delta) = (Name(random.Below(Names)), random.Between(-20, 20));
        return OnHash(key, into => HashIncrementCommand.Encode(into, Bytes(key), Bytes(name), delta), (model, hash) =>
        {
            if (!long.TryParse(hash.Fields.TryGetValue(name, out var old) ? old : "0", CultureInfo.InvariantCulture, out var number))
                return ResultStatus.NotAnInteger;
            model[key] = hash.With(hash.Fields.SetItem(name, $"{number + delta}"));
            return number + delta;
        }, Number);
    }

    public static HashStep Delete(string key) => new(into => DeleteCommand.Encode(into, Bytes(key)), model =>
    {
        var existed = model[key] is null ? 0 : 1;
        model[key] = null;
        return existed;
    }, Number);

    /// <summary>The string looks like the record of a large hash.</summary>
    public static HashStep Set(string key)
    {
        var text = new string((char)CollectionHead.LargeForm, CollectionHead.Size);
        return new(into => PutCommand.Encode(into, Bytes(key), Bytes(text)), model => Done(() => model[key] = new() { Text = text }), Nothing);
    }

    public HashStep Rename(string from, string to)
    {
        var (onlyIfAbsent, isCopy) = (random.Chance(200), random.Chance(400));
        return new(into => RenameCommand.Encode(into, Bytes(from), Bytes(to), onlyIfAbsent, isCopy), model =>
        {
            if (model[from] is not { } value)
                return ResultStatus.NotFound;
            if (onlyIfAbsent && model[to] is not null)
                return 0;
            if (from != to)
                (model[to], model[from]) = isCopy ? (value.Copy(), value) : (value, null);
            return 1;
        }, Number);
    }

    public static HashStep Expire(string key, long at) => new(into => ExpireCommand.Encode(into, Bytes(key), ExpiryOf(at)), model =>
    {
        if (model[key] is not { } value || (at == 0 && value.ExpireAt == 0))
            return 0;
        model[key] = Until(at, model, value);
        return 1;
    }, Number);

    private HashStep PutAny(string key, long at)
    {
        var empty = new ModelValue();
        var hash = empty.With(empty.Fields.SetItems(Range().ConvertAll(name => KeyValuePair.Create(name, Value(random.Chance(20))))));
        return new(into => PutAnyCommand.Encode(into, Bytes(key), ValueKind.Hash, hash.Whole(), ExpiryOf(at)),
            model => Done(() => model[key] = Until(at, model, hash)), Nothing);
    }

    private static HashStep GetAny(string key) => new(into => GetAnyCommand.Encode(into, Bytes(key)),
        model => model[key] is { } value
            ? $"{(value.Text is null ? ValueKind.Hash : ValueKind.Bytes)} {value.ExpireAt} {Convert.ToHexString(value.Whole())}"
            : ResultStatus.NotFound,
        static result => $"{result.ValueKind} {result.ExpireAt} {Convert.ToHexString(result.Value)}");

    private HashStep Get(string key)
    {
        var names = Range();
        return OnHash(key, into =>
        {
            ElementGetCommand.Encode(into, ValueKind.Hash, Bytes(key));
            names.ForEach(name => ElementGetCommand.AddElement(into, Bytes(name)));
        }, (_, hash) => string.Join(' ', names.Select(name => hash.Fields.TryGetValue(name, out var value) ? value : "absent")), result =>
        {
            var values = new List<string>();
            for (var items = new ByteReader(new CollectionResult(result).Items); !items.AtEnd;)
                values.Add(ElementGetCommand.ReadValue(ref items, out var value) ? Encoding.ASCII.GetString(value) : "absent");
            return string.Join(' ', values);
        });
    }

    private HashStep Require(string key)
    {
        var (name, expected) = (Name(random.Below(Names)), random.Chance(500) ? null : Value(isLong: false));
        return new(into => ElementRequireCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(name), expected is not null, Bytes(expected ?? "")),
            model => (model[key] ?? new()) is { Text: null } hash && (hash.Fields.TryGetValue(name, out var value) ? value : null) == expected
                ? "" : ResultStatus.ConditionFailed, Nothing);
    }

    /// <summary>The model does not know which fields are drawn. It expects their number, and that they exist.</summary>
    private HashStep Sample(string key)
    {
        var (count, seed, known) = (random.Between(-5, 70), (long)random.Next(), new HashSet<string>());
        return OnHash(key, into => ElementRandomCommand.Encode(into, ValueKind.Hash, Bytes(key), count, seed, namesOnly: false), (_, hash) =>
        {
            known = [.. hash.Fields.Select(Show)];
            return known.Count == 0 ? 0 : count < 0 ? -count : Math.Min(count, known.Count);
        }, result => Fields(result) is var drawn && drawn.TrueForAll(known.Contains)
            ? $"{(count < 0 ? drawn.Count : drawn.Distinct().Count())}" : string.Join(' ', drawn));
    }

    private static HashStep Scan(string key, string prefix, string from, bool exclusive, uint maxCount) => OnHash(key,
        into => ElementScanCommand.Encode(into, ValueKind.Hash, Bytes(key),
            ElementPage.All with { Prefix = Bytes(prefix), From = Bytes(from), Exclusive = exclusive, MaxCount = maxCount }),
        (_, hash) =>
        {
            var matches = hash.Fields
                .Where(f => f.Key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(f.Key, from) >= (exclusive ? 1 : 0)).ToList();
            var count = hash.IsLarge ? (int)Math.Min(maxCount, matches.Count) : matches.Count;
            return $"{(hash.IsLarge, hash.ExpireAt, hash.Fields.Count, hash.Bytes, count < matches.Count)} "
                + string.Join(' ', matches.Take(count).Select(Show));
        },
        static result =>
        {
            var page = new CollectionResult(result);
            return $"{(page.IsLarge, page.ExpireAt, page.Count, page.Bytes, page.HasMore)} {string.Join(' ', Fields(result))}";
        });

    private static HashStep OnHash(
        string key, Action<PooledBuffer> encode, Func<HashModel, ModelValue, object> run, Func<CommandResult, string> describe) =>
        new(encode, model => (model[key] ?? new()) is { Text: null } hash ? run(model, hash) : ResultStatus.WrongKind, describe);

    private List<string> Range()
    {
        var (first, count) = (random.Chance(500) ? 0 : random.Below(Names), new[] { 1, 1, 1, 2, 5, 30, 63, 64, 65, Names }[random.Below(10)]);
        return [.. Enumerable.Range(first, count).Select(number => Name(number % Names))];
    }

    private string Value(bool isLong) => !isLong ? $"{random.Below(3)}" : new string('v', random.Chance(500) ? random.Between(1012, 1024) : 0);

    private static string Name(int number) => number == 0 ? "" : $"f{number}";

    private static Expiry ExpiryOf(long at) => at == 0 ? Expiry.None : Expiry.At(at);

    private static ModelValue? Until(long at, HashModel model, ModelValue value) => at != 0 && at <= model.Time ? null : value with { ExpireAt = at };

    private static List<string> Fields(CommandResult result)
    {
        var fields = new List<string>();
        for (var list = new ElementList(new CollectionResult(result).Items); list.MoveNext();)
            fields.Add($"{Encoding.ASCII.GetString(list.Name)}={Encoding.ASCII.GetString(list.Value)}");
        return fields;
    }

    private static string Show(KeyValuePair<string, string> field) => $"{field.Key}={field.Value}";

    private static string Done(Action change)
    {
        change();
        return "";
    }

    private static string Number(CommandResult result) => $"{result.Number}";

    private static string Nothing(CommandResult result) => "";

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text);
}
