using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.State.Lists;

/// <summary>A command, and the same command for lists in memory.</summary>
/// <param name="Run">Changes the lists and returns the expected result: a status without a body, or the text of an Ok body.</param>
/// <param name="Describe">Returns the text of an Ok body.</param>
internal sealed record ListStep(Action<PooledBuffer> Encode, Func<Dictionary<string, List<string>>, object> Run, Func<CommandResult, object> Describe)
{
    public void Check(Dictionary<string, List<string>> model, CommandResult result) =>
        Assert.Equal($"{Run(model)}", $"{(result.Status == ResultStatus.Ok ? Describe(result) : result.Status)}");
}

/// <summary>Draws commands whose lists are small, large, or long enough to be copied when they are trimmed.</summary>
internal sealed class ListSteps(SeededRandom random)
{
    public static string[] Keys { get; } = ["a", "b"];

    public static ListStep All(string key) => Range(key, 0, -1);

    /// <summary>Returns a few commands, or so many insertions at one place that its positions are used up.</summary>
    public List<ListStep> Next()
    {
        var (key, side, pivot) = (Key(), End(), Value());
        return random.Chance(150)
            ? [.. Enumerable.Range(0, 45).Select(i => Insert(key, side, pivot, $"n{i}"))]
            : [.. Enumerable.Range(0, random.Between(1, 5)).Select(_ => Draw(Key()))];
    }

    private ListStep Draw(string key) => random.Below(12) switch
    {
        < 4 => Push(key, End(), [.. Enumerable.Range(0, random.Chance(40) ? 1_200 : random.Chance(200) ? 60 : 2).Select(_ => Value())],
            random.Chance(200) ? random.Between(1, 90) : int.MaxValue),
        4 => Pop(key, Key(), End(), random.Below(9)),
        5 => Move(key, End(), Key(), End()),
        6 => Set(key, Index(), Value()),
        7 => Insert(key, End(), Value(), Value()),
        8 => Remove(key, End(), random.Between(1, 20), Value()),
        9 => Trim(key, Index(), Index()),
        10 => Find(key, End(), random.Below(3), random.Between(1, 4), random.Between(1, 99), Value()),
        _ => Range(key, Index(), Index()),
    };

    private static ListStep Push(string key, ListEnd end, List<string> values, int maxCount) => new(into =>
    {
        ListPushCommand.Encode(into, Bytes(key), end, Bytes(values[0]), maxCount: maxCount);
        values[1..].ForEach(value => ListPushCommand.AddValue(into, Bytes(value)));
    }, model =>
    {
        values.ForEach(value => Add(model[key], end, value));
        while (model[key].Count > maxCount)
            Take(model[key], end == ListEnd.First ? ListEnd.Last : ListEnd.First);
        return model[key].Count;
    }, static result => result.Number);

    private static ListStep Pop(string key, string other, ListEnd end, int count) => new(into =>
    {
        ListPopCommand.Encode(into, Bytes(key), end, count);
        ListPopCommand.AddKey(into, Bytes(other));
    }, model => (model[key].Count > 0 ? key : other) is var found && model[found].Count > 0
        ? found + string.Concat(Enumerable.Range(0, Math.Min(count, model[found].Count)).Select(_ => $" {Take(model[found], end)}"))
        : ResultStatus.NotFound, static result =>
    {
        var values = ListPopCommand.ReadResult(result, out var found, out _);
        var text = Text(found);
        while (values.TryReadBytes(out var value))
            text += $" {Text(value)}";
        return text;
    });

    private static ListStep Move(string from, ListEnd fromEnd, string to, ListEnd toEnd) => new(
        into => ListMoveCommand.Encode(into, Bytes(from), fromEnd, Bytes(to), toEnd),
        model => model[from].Count == 0 ? ResultStatus.NotFound : Add(model[to], toEnd, Take(model[from], fromEnd)),
        static result => Text(result.Body));

    private static ListStep Set(string key, int index, string value) => new(into => ListSetCommand.Encode(into, Bytes(key), index, Bytes(value)),
        model =>
        {
            var list = model[key];
            if (index >= list.Count || index < -list.Count)
                return list.Count == 0 ? ResultStatus.NotFound : ResultStatus.ConditionFailed;
            list[(index + list.Count) % list.Count] = value;
            return "";
        }, static _ => "");

    private static ListStep Insert(string key, ListEnd side, string pivot, string value) => new(
        into => ListInsertCommand.Encode(into, Bytes(key), side, Bytes(pivot), Bytes(value)), model =>
        {
            if (!model[key].Contains(pivot))
                return model[key].Count == 0 ? 0 : -1;
            model[key].Insert(model[key].IndexOf(pivot) + (int)side, value);
            return model[key].Count;
        }, static result => result.Number);

    private static ListStep Remove(string key, ListEnd end, int count, string value) => new(
        into => ListRemoveCommand.Encode(into, Bytes(key), end, count, Bytes(value)), model =>
        {
            var found = Indexes(model[key], end).Where(i => model[key][i] == value).Take(count).OrderDescending().ToList();
            found.ForEach(model[key].RemoveAt);
            return found.Count;
        }, static result => result.Number);

    private static ListStep Trim(string key, int start, int stop) => new(into => ListTrimCommand.Encode(into, Bytes(key), start, stop), model =>
    {
        model[key] = Slice(model[key], start, stop);
        return "";
    }, static _ => "");

    private static ListStep Find(string key, ListEnd end, int skipped, int count, int compared, string value) => new(
        into => ListFindCommand.Encode(into, Bytes(key), end, skipped, count, compared, Bytes(value)),
        model => string.Join(' ', Indexes(model[key], end).Take(compared).Where(i => model[key][i] == value).Skip(skipped).Take(count)),
        static result => string.Join(' ', new CollectionResult(result).Items.ToArray().Chunk(sizeof(long)).Select(i => BitConverter.ToInt64(i))));

    private static ListStep Range(string key, int start, int stop) => new(into => ListRangeCommand.Encode(into, Bytes(key), start, stop),
        model => $"{model[key].Count}: {string.Join(' ', Slice(model[key], start, stop))}", static result =>
        {
            var values = new List<string>();
            for (var list = new ElementList(new CollectionResult(result).Items); list.MoveNext();)
                values.Add(Text(list.Value));
            return $"{new CollectionResult(result).Count}: {string.Join(' ', values)}";
        });

    private static List<string> Slice(List<string> list, int start, int stop) =>
        [.. list.Where((_, i) => (start < 0 ? i - list.Count : i) >= start && (stop < 0 ? i - list.Count : i) <= stop)];

    private static IEnumerable<int> Indexes(List<string> list, ListEnd end) =>
        end == ListEnd.First ? Enumerable.Range(0, list.Count) : Enumerable.Range(0, list.Count).Reverse();

    private static string Add(List<string> list, ListEnd end, string value)
    {
        list.Insert(end == ListEnd.First ? 0 : list.Count, value);
        return value;
    }

    private static string Take(List<string> list, ListEnd end)
    {
        var index = end == ListEnd.First ? 0 : list.Count - 1;
        var value = list[index];
        list.RemoveAt(index);
        return value;
    }

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text);

    private static string Text(ReadOnlySpan<byte> bytes) => Encoding.ASCII.GetString(bytes);

    private string Key() => Keys[random.Below(Keys.Length)];

    private ListEnd End() => (ListEnd)random.Below(2);

    private int Index() => random.Chance(600) ? random.Between(-4, 4) : random.Between(-90, 90);

    private string Value() => random.Chance(5) ? new string('v', 1_020) : $"{random.Below(5)}";
}
