using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>A command and its reply as <see cref="CollectionModel.Show"/> gives it; null for any reply.</summary>
internal sealed record Request(string[] Words, string? Reply);

/// <summary>
/// The content of two lists, two sets, two sorted sets and two streams. It draws commands, applies them to itself and predicts their replies. The
/// lists share a partition, and so do the sets.
/// </summary>
internal sealed class CollectionModel(string name)
{
    private const int List = 0, Set = 2, SortedSet = 4, Stream = 6, Keys = 8;

    /// <summary>Size above which a collection is deleted. It is large by then.</summary>
    private const int MostItems = 90;

    // In the order in which they are read. Number is the score of a member, or the id of an entry.
    private List<(string Text, long Number)>[] _items = [.. Enumerable.Range(0, Keys).Select(_ => new List<(string, long)>())];
    private int _serial;

    /// <summary>Returns the texts in a reply, separated by commas.</summary>
    public static string Show(RespReply reply) => reply.Items is { } items ? Join(items.Select(Show)) : reply.Text ?? "";

    public CollectionModel Copy() => new(name) { _items = [.. _items.Select(items => items.ToList())], _serial = _serial };

    /// <summary>Returns the reads of all keys. ZRANGE reads one record of each member, and ZSCAN the other.</summary>
    public List<Request> ReadAll() => [.. Enumerable.Range(0, Keys).SelectMany(Read)];

    /// <summary>Changes any key.</summary>
    public List<Request> Change(SeededRandom random) => random.Below(Keys) switch
    {
        var key when _items[key].Count > MostItems => [Delete(key)],
        var key and < Set => ChangeList(random, key),
        var key and < SortedSet => ChangeSet(random, key),
        var key and < Stream => [ChangeSortedSet(random, key)],
        var key => [ChangeStream(random, key)],
    };

    /// <summary>Copies or renames a key to the other one of its kind.</summary>
    public List<Request> Transfer(SeededRandom random)
    {
        var (from, isCopy) = (random.Below(Keys), random.Chance(500));
        if (_items[from].Count == 0)
            return [Delete(from) with { Reply = null }];
        (_items[from ^ 1], _items[from]) = ([.. _items[from]], isCopy ? _items[from] : []);
        return [isCopy ? new(["COPY", Key(from), Key(from ^ 1), "REPLACE"], "1") : new(["RENAME", Key(from), Key(from ^ 1)], "OK")];
    }

    /// <summary>Pushes and trims so many elements that the rest of the list becomes a new collection.</summary>
    public List<Request> Flood()
    {
        var push = Push(List, atHead: false, [.. Enumerable.Range(0, 1_100).Select(_ => $"{++_serial}")]);
        return [push, Trim(List, _items[List].Count - 70, 66)];
    }

    private List<Request> ChangeList(SeededRandom random, int key)
    {
        var (items, atHead) = (_items[key], random.Chance(500));
        var (choice, index) = items.Count == 0 ? (0, 0) : (random.Below(12), random.Below(items.Count));
        var end = atHead ? 0 : items.Count - 1;
        switch (choice)
        {
            case < 3:
                return [Push(key, atHead, NewTexts(random))];
            case < 5:
                var popped = items[end].Text;
                items.RemoveAt(end);
                return [new([atHead ? "LPOP" : "RPOP", Key(key)], popped)];
            case < 8:
                var (moved, target, toHead) = (items[end], List + random.Below(2), random.Chance(500));
                items.RemoveAt(end);
                _items[target].Insert(toHead ? 0 : _items[target].Count, moved);
                return [new(["LMOVE", Key(key), Key(target), atHead ? "LEFT" : "RIGHT", toHead ? "LEFT" : "RIGHT"], moved.Text)];
            case 8:
                return [Trim(key, index / 2, index + 1 - (index / 2))];
            case 9:
                var removed = items[index];
                return [new(["LREM", Key(key), "0", removed.Text], $"{items.RemoveAll(item => item == removed)}")];
            default:
                // More than 20 insertions use up the positions between two elements.
                var pivot = items[index];
                return [.. Enumerable.Range(0, random.Pick([1, 23])).Select(_ => Insert(key, pivot))];
        }
    }

    private Request Push(int key, bool atHead, List<string> texts)
    {
        texts.ForEach(text => _items[key].Insert(atHead ? 0 : _items[key].Count, (text, 0)));
        return new([atHead ? "LPUSH" : "RPUSH", Key(key), .. texts], $"{_items[key].Count}");
    }

    private Request Insert(int key, (string Text, long Number) pivot)
    {
        var text = $"{++_serial}";
        _items[key].Insert(_items[key].IndexOf(pivot), (text, 0));
        return new(["LINSERT", Key(key), "BEFORE", pivot.Text, text], $"{_items[key].Count}");
    }

    private Request Trim(int key, int first, int count)
    {
        _items[key] = _items[key].GetRange(first, count);
        return new(["LTRIM", Key(key), $"{first}", $"{first + count - 1}"], "OK");
    }

    private List<Request> ChangeSet(SeededRandom random, int key)
    {
        var (items, other) = (_items[key], _items[key ^ 1]);
        switch (items.Count == 0 ? 0 : random.Below(8))
        {
            case < 3:
                var texts = NewTexts(random);
                Store(key, items.Concat(texts.Select(text => (text, 0L))));
                return [new(["SADD", Key(key), .. texts], $"{texts.Count}")];
            case 3:
                return [new(["SREM", Key(key), TakeAny(random, key).Text], "1")];
            case < 6:
                var moved = TakeAny(random, key);
                Store(key ^ 1, other.Append(moved));
                return [new(["SMOVE", Key(key), Key(key ^ 1), moved.Text], "1")];
            case 6:
                Store(key, items.Except(other));
                return [new(["SDIFFSTORE", Key(key), Key(key), Key(key ^ 1)], $"{_items[key].Count}")];
            default:
                // No SPOP: the server draws its member from a source that the seed does not determine.
                Store(key, items.Concat(other));
                return [new(["SUNIONSTORE", Key(key), Key(key), Key(key ^ 1)], $"{_items[key].Count}")];
        }
    }

    private Request ChangeSortedSet(SeededRandom random, int key)
    {
        var items = _items[key];
        switch (items.Count == 0 ? 0 : random.Below(8))
        {
            case < 2:
                var added = NewTexts(random).ConvertAll(text => (Text: text, Number: (long)random.Below(9) - 4));
                Store(key, items.Concat(added));
                return new(["ZADD", Key(key), .. added.SelectMany(member => new[] { $"{member.Number}", member.Text })], $"{added.Count}");
            case < 5:
                var (raised, delta) = (TakeAny(random, key), random.Below(9) - 4);
                Store(key, items.Append((raised.Text, raised.Number + delta)));
                return new(["ZINCRBY", Key(key), $"{delta}", raised.Text], $"{raised.Number + delta}");
            case 5:
                return new(["ZREM", Key(key), TakeAny(random, key).Text], "1");
            case 6:
                _items[key] = items[1..];
                return new(["ZPOPMIN", Key(key)], WithScores(items.Take(1)));
            default:
                var last = random.Below(items.Count);
                _items[key] = items[(last + 1)..];
                return new(["ZREMRANGEBYRANK", Key(key), "0", $"{last}"], $"{last + 1}");
        }
    }

    private Request ChangeStream(SeededRandom random, int key)
    {
        var items = _items[key];
        switch (items.Count == 0 ? 0 : random.Below(6))
        {
            case < 4:
                var text = NewText(random.Pick([0, 0, 600]));
                items.Add((text, _serial));
                return new(["XADD", Key(key), $"{_serial}-0", "field", text], $"{_serial}-0");
            case 4:
                return new(["XDEL", Key(key), $"{TakeAny(random, key).Number}-0"], "1");
            default:
                var removed = random.Below(items.Count);
                _items[key] = items[removed..];
                return new(["XTRIM", Key(key), "MAXLEN", $"{_items[key].Count}"], $"{removed}");
        }
    }

    private Request Delete(int key)
    {
        _items[key] = [];
        return new(["DEL", Key(key)], "1");
    }

    private List<Request> Read(int key) => key switch
    {
        < Set => [new(["LRANGE", Key(key), "0", "-1"], Join(_items[key].Select(item => item.Text)))],
        < SortedSet => [new(["SMEMBERS", Key(key)], Join(_items[key].Select(item => item.Text)))],
        < Stream =>
        [
            new(["ZRANGE", Key(key), "0", "-1", "WITHSCORES"], WithScores(_items[key])),
            new(["ZSCAN", Key(key), "0", "COUNT", "1000"], $"0,{WithScores(_items[key].OrderBy(item => item.Text, StringComparer.Ordinal))}"),
        ],
        _ => [new(["XRANGE", Key(key), "-", "+"], Join(_items[key].Select(item => $"{item.Number}-0,field,{item.Text}")))],
    };

    private string Key(int key) => key switch
    {
        < Set => $"{{{name} lists}} {key}",
        < SortedSet => $"{{{name} sets}} {key}",
        < Stream => $"{name} sorted set {key}",
        _ => $"{name} stream {key}",
    };

    private void Store(int key, IEnumerable<(string Text, long Number)> members) =>
        _items[key] = [.. members.Distinct().OrderBy(member => member.Number).ThenBy(member => member.Text, StringComparer.Ordinal)];

    private (string Text, long Number) TakeAny(SeededRandom random, int key)
    {
        var item = random.Pick(_items[key]);
        _items[key].Remove(item);
        return item;
    }

    /// <summary>Returns new texts. Some make a collection large by their number, others by their length.</summary>
    private List<string> NewTexts(SeededRandom random)
    {
        var (count, padding) = random.Pick([(1, 0), (2, 0), (3, 0), (5, 0), (5, 0), (2, 520), (66, 0)]);
        return [.. Enumerable.Range(0, count).Select(_ => NewText(padding))];
    }

    private string NewText(int padding) => $"{++_serial}{new string('.', padding)}";

    private static string WithScores(IEnumerable<(string Text, long Number)> members) => Join(members.Select(m => $"{m.Text},{m.Number}"));

    private static string Join(IEnumerable<string> texts) => string.Join(',', texts);
}
