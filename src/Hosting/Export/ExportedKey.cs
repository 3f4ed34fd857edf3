using System.Buffers.Binary;
using System.Globalization;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Collections;

namespace RaftKv.Hosting.Export;

/// <summary>Writes the lines of one key from its stored form. <see cref="ImportLine"/> reads them.</summary>
internal sealed class ExportedKey(LineWriter lines, int database, byte[] key, ValueKind kind, long? expiresAt)
{
    private StreamHead _head;

    public void WriteValue(ReadOnlySpan<byte> value) => Begin(LineKind.Value).Value("value", value).End();

    public void WriteMessage(DatedMessage message) => Begin(LineKind.Queue).Value("value", message.Value)
        .Bytes("id", TraceInId.OwnIdOf(message.State.Id.Span), isOptional: true).Date("addedAt", message.State.AddedAt).Date("dueAt", message.DueAt)
        .Number("attempts", message.State.Attempts, unless: 0).Number("earlierAttempts", message.State.EarlierAttempts, unless: 0)
        .Bytes("error", message.State.Error.Span, isOptional: true).End();

    public void WriteElement(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        switch (kind)
        {
            case ValueKind.Hash:
                Begin(LineKind.Hash).Bytes("field", name).Value("value", value).End();
                break;
            case ValueKind.List:
                Begin(LineKind.List).Value("value", value).End();
                break;
            case ValueKind.Set:
                Begin(LineKind.Set).Value("member", name).End();
                break;
            case ValueKind.SortedSet when name is [SortedSetFormat.ByScore, ..]:
                Begin(LineKind.SortedSet).Value("member", SortedSetFormat.MemberOf(name));
                var score = SortedSetFormat.ScoreOf(name, value);
                if (double.IsFinite(score))
                    lines.Json.WriteNumber("score", score);
                else
                    lines.Text("score", score.ToString(CultureInfo.InvariantCulture));
                lines.End();
                break;
            case ValueKind.Stream:
                WriteOfStream(name, value);
                break;
        }
    }

    /// <summary>Follows the last element. The counters of a stream come last, because each imported entry changes them.</summary>
    public void Complete()
    {
        if (kind == ValueKind.Stream)
            Begin(LineKind.State).Text("lastId", _head.LastId.ToString()).Text("maxDeletedId", _head.MaxDeletedId.ToString())
                .Number("entriesAdded", _head.EntriesAdded).End();
    }

    private LineWriter Begin(string line) => lines.Begin(line).Number("database", database, unless: 0).Bytes("key", key).Date("expiresAt", expiresAt);

    /// <summary>See <see cref="StreamNames"/>.</summary>
    private void WriteOfStream(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        switch (name)
        {
            case [0]:
                _head = StreamHead.Read(value);
                break;
            case [1, ..]:
                Begin(LineKind.Stream).Text("id", StreamId.Read(name).ToString()).Json.WriteStartArray("fields");
                for (var fields = new ElementList(value); fields.MoveNext();)
                {
                    lines.Json.WriteStartObject();
                    lines.Bytes("field", fields.Name).Value("value", fields.Value).Json.WriteEndObject();
                }

                lines.Json.WriteEndArray();
                lines.End();
                break;
            case [2, .. var group]:
                var place = StreamGroup.Read(value);
                Begin(LineKind.Group).Bytes("group", group).Text("lastId", place.LastId.ToString())
                    .Number("entriesRead", place.EntriesRead, unless: StreamGroup.Unknown).End();
                break;
            case [3, _, _, .. var names]:
                var length = BinaryPrimitives.ReadUInt16BigEndian(name[1..]);
                Begin(LineKind.Consumer).Bytes("group", names[..length]).Bytes("consumer", names[length..])
                    .Date("seenAt", BinaryPrimitives.ReadInt64LittleEndian(value)).End();
                break;
            case [4, _, _, .. var rest]:
                var entry = PendingEntry.Read(value);
                Begin(LineKind.Pending).Bytes("group", rest[..^StreamId.Size]).Bytes("consumer", entry.Consumer)
                    .Text("id", StreamId.Read(name).ToString()).Date("deliveredAt", entry.DeliveredAt).Number("deliveries", entry.Deliveries).End();
                break;
        }
    }
}
