using System.Collections.Immutable;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Streams;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.State.Streams;

/// <summary>A command, and the text that <see cref="Read"/> must return for its result.</summary>
internal sealed record StreamStep(Action<PooledBuffer> Encode, string Expected, Func<CommandResult, string> Read);

/// <summary>The stream "s" in dictionaries. Drawing a step changes the model. A copy made with <c>with</c> is independent.</summary>
internal sealed record StreamModel(SeededRandom Random, long LogTime)
{
    private ImmutableSortedDictionary<StreamId, int> _entries = ImmutableSortedDictionary<StreamId, int>.Empty;
    private ImmutableSortedDictionary<byte, StreamId> _groups = ImmutableSortedDictionary<byte, StreamId>.Empty;
    private ImmutableSortedSet<(byte Group, byte Consumer)> _consumers = [];
    private ImmutableSortedDictionary<(byte Group, StreamId Id), Delivery> _pending = ImmutableSortedDictionary<(byte, StreamId), Delivery>.Empty;
    private StreamHead _head;
    private long _now;

    public StreamStep Next()
    {
        // 255 is the last byte of a range of names.
        var (group, consumer) = ((byte)(Random.Below(2) * 255), (byte)(Random.Below(2) * 255));
        _now++;
        return Random.Below(20) switch
        {
            < 8 => Add(),
            8 => Delete(),
            _ when !_groups.ContainsKey(group) => Create(group),
            < 14 => Deliver(group, consumer),
            14 or 15 => Acknowledge(group),
            16 or 17 => Claim(group, consumer),
            18 => Random.Chance(500) ? Create(group) : RemoveConsumer(group, consumer),
            _ => Random.Chance(300) ? Destroy(group) : Range(),
        };
    }

    public StreamStep Add()
    {
        var (id, length, max) = (new StreamId(_head.LastId.Time + 1, 0), Random.Below(60), Random.Chance(100) ? Random.Below(30) : (int?)null);
        (_entries, _head) = (_entries.Add(id, length), _head with { LastId = id, EntriesAdded = _head.EntriesAdded + 1 });
        foreach (var old in _entries.Keys.SkipLast(max ?? int.MaxValue))
            (_entries, _head) = (_entries.Remove(old), _head with { MaxTrimmedId = old });
        return new(into =>
        {
            StreamAddCommand.Encode(into, "s"u8, IdSource.Given, id, new() { MaxLength = max });
            StreamAddCommand.AddField(into, [], new byte[length]);
        }, $"{id}", static result => $"{StreamId.Read(result.Body)}");
    }

    /// <summary>Reads everything.</summary>
    public StreamStep Describe()
    {
        var expected = $"{_head} {_entries.Count} {Show(_entries.Keys)}";
        foreach (var (group, lastId) in _groups)
        {
            expected += $"\ngroup {group} {lastId} {ShowPending(group, null)}";
            foreach (var (_, consumer) in _consumers.Where(c => c.Group == group))
                expected += $"\nconsumer {consumer} {ShowPending(group, consumer)}";
        }

        return new(static into => StreamInfoCommand.Encode(into, "s"u8, StreamDetail.Full, [], long.MaxValue), expected, static result =>
        {
            var info = new StreamInfo(result);
            var text = $"{info.Progress.Head with { Identity = 0 }} {info.Progress.Length} {Show(info.Entries)}";
            for (var group = info.Groups; group.MoveNext();)
            {
                text += $"\ngroup {group.Name[0]} {group.Place.LastId} {ShowPending(group.PendingCount, group.Pending)}";
                for (var consumer = group.Consumers; consumer.MoveNext();)
                    text += $"\nconsumer {consumer.Name[0]} {ShowPending(consumer.PendingCount, consumer.Pending)}";
            }

            return text;
        });
    }

    private StreamStep Delete()
    {
        var id = DrawId();
        var existed = _entries.ContainsKey(id);
        (_entries, _head) = (_entries.Remove(id), existed && id > _head.MaxDeletedId ? _head with { MaxDeletedId = id } : _head);
        return Number(into => StreamRemoveCommand.EncodeDelete(into, "s"u8, id, id), existed ? 1 : 0);
    }

    private StreamStep Range()
    {
        var (range, isDescending) = (new StreamRange(DrawId(), DrawId(), Random.Below(20)), Random.Chance(500));
        var ids = _entries.Keys.Where(id => id >= range.From && id <= range.To);
        return new(into => StreamRangeCommand.Encode(into, "s"u8, range, isDescending: isDescending),
            Show((isDescending ? ids.Reverse() : ids).Take((int)range.MaxCount)), static result => Show(new StreamPage(result).Entries));
    }

    /// <summary>Creates a group, or moves it.</summary>
    private StreamStep Create(byte group)
    {
        var (change, id) = (_groups.ContainsKey(group) ? GroupChange.Move : GroupChange.Create, DrawId());
        _groups = _groups.SetItem(group, id);
        return Number(into => StreamGroupCommand.Encode(into, "s"u8, [group], change, id), 1);
    }

    private StreamStep Destroy(byte group)
    {
        (_groups, _consumers) = (_groups.Remove(group), _consumers.Except(_consumers.Where(c => c.Group == group)));
        _pending = _pending.RemoveRange(PendingOf(group, null).Select(id => (group, id)));
        return Number(into => StreamGroupCommand.Encode(into, "s"u8, [group], GroupChange.Destroy), 1);
    }

    private StreamStep RemoveConsumer(byte group, byte consumer)
    {
        var owned = PendingOf(group, consumer);
        (_consumers, _pending) = (_consumers.Remove((group, consumer)), _pending.RemoveRange(owned.Select(id => (group, id))));
        return Number(into => StreamGroupCommand.Encode(into, "s"u8, [group], GroupChange.RemoveConsumer, consumer: [consumer]), owned.Count);
    }

    private StreamStep Deliver(byte group, byte consumer)
    {
        var (count, after) = (Random.Between(1, 8), Random.Chance(300) ? DrawId() : (StreamId?)null);
        var ids = (after is null ? _entries.Keys : PendingOf(group, consumer)).Where(id => id > (after ?? _groups[group])).Take(count).ToList();
        foreach (var id in ids.Where(_entries.ContainsKey))
            _pending = _pending.SetItem((group, id), new(consumer, _now, after is null ? 1 : _pending[(group, id)].Count + 1));
        if (after is null && ids.Count > 0)
            _groups = _groups.SetItem(group, ids[^1]);
        if (after is not null || ids.Count > 0)
            _consumers = _consumers.Add((group, consumer));
        return new(Now(into => StreamDeliverCommand.Encode(into, "s"u8, [group], [consumer], count, uint.MaxValue, after)), Show(ids),
            static result => Show(new StreamEntries(result.Body)));
    }

    private StreamStep Acknowledge(byte group)
    {
        StreamId[] ids = [DrawId(), DrawId(), DrawId()];
        var before = _pending.Count;
        _pending = _pending.RemoveRange(ids.Select(id => (group, id)));
        return Number(into => StreamRemoveCommand.EncodeAcknowledge(into, "s"u8, [group], ids), before - _pending.Count);
    }

    private StreamStep Claim(byte group, byte consumer)
    {
        var claim = new StreamClaim { MinIdle = Random.Below(15), Search = StreamRange.After(DrawId(), 3) };
        var ids = PendingOf(group, null).Where(id => id >= claim.Search.From).Take(30)
            .Where(id => !_entries.ContainsKey(id) || _now - _pending[(group, id)].At >= claim.MinIdle).Take(3).ToList();
        foreach (var id in ids)
        {
            (_pending, _consumers) = !_entries.ContainsKey(id) ? (_pending.Remove((group, id)), _consumers)
                : (_pending.SetItem((group, id), new(consumer, _now, _pending[(group, id)].Count + 1)), _consumers.Add((group, consumer)));
        }

        return new(Now(into => StreamClaimCommand.Encode(into, "s"u8, [group], [consumer], claim)), Show(ids),
            static result => Show(StreamClaimCommand.ReadEntries(result)));
    }

    /// <summary>Gives a command the model's present date, as a node does whose wall clocks differ from the log time.</summary>
    private Action<PooledBuffer> Now(Action<PooledBuffer> encode)
    {
        var shift = LogTime - _now;
        return into =>
        {
            encode(into);
            CommandTable.ShiftDates(into.WritableSpan, shift);
        };
    }

    private StreamId DrawId() => new((ulong)Math.Max(0, (long)_head.LastId.Time - Random.Below(25)), 0);

    private List<StreamId> PendingOf(byte group, byte? consumer) =>
        [.. _pending.Where(p => p.Key.Group == group && p.Value.Consumer == (consumer ?? p.Value.Consumer)).Select(p => p.Key.Id)];

    private static StreamStep Number(Action<PooledBuffer> encode, long expected) => new(encode, $"{expected}", static result => $"{result.Number}");

    // A field with an empty name has two bytes for the lengths.
    private string Show(IEnumerable<StreamId> ids) => string.Concat(ids.Select(id => $"{id}={(_entries.TryGetValue(id, out var n) ? n + 2 : 0)} "));

    private static string Show(StreamEntries entries)
    {
        var text = "";
        while (entries.MoveNext())
            text += $"{entries.Id}={entries.Value.Length} ";
        return text;
    }

    private string ShowPending(byte group, byte? consumer) =>
        PendingOf(group, consumer) is var ids ? ids.Count + string.Concat(ids.Select(id => $" {id}={_pending[(group, id)]}")) : "";

    private static string ShowPending(long count, StreamEntries entries)
    {
        var text = $"{count}";
        while (entries.MoveNext())
        {
            var pending = PendingEntry.Read(entries.Value);
            text += $" {entries.Id}={new Delivery(pending.Consumer[0], pending.DeliveredAt, pending.Deliveries)}";
        }

        return text;
    }

    private readonly record struct Delivery(byte Consumer, long At, long Count);
}
