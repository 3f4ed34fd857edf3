using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Export;

/// <summary>A checked line of data, with the commands that add it to its key. They do not depend on the time of the import.</summary>
internal sealed class ImportLine
{
    private readonly CommandLimits _limits;

    public ImportLine(string kind, LineFields fields, CommandLimits limits)
    {
        (_limits, Key, Database) = (limits, fields.Bytes("key"), (int)(fields.Number("database", TenantDatabase.Count - 1) ?? 0));
        Kind = kind.StartsWith(LineKind.Stream, StringComparison.Ordinal) ? LineKind.Stream : kind;
        ExpiresAt = kind == LineKind.Queue ? null : fields.Date("expiresAt");
        StoredKeys = kind == LineKind.Queue ? [QueueKeys.DueOf(Key), QueueKeys.IdsOf(Key), QueueKeys.MessagesOf(Key)] : [Key];
        TenantChecks.Key(limits, StoredKeys[^1].Length);
        if (kind == LineKind.State)
        {
            // Only a new group creates a stream without entries.
            Add(into => StreamGroupCommand.Encode(into, Key, "\0import"u8, GroupChange.CreateWithStream));
            Add(into => StreamGroupCommand.Encode(into, Key, "\0import"u8, GroupChange.Destroy));
        }

        Add(into => Encode(into, kind, fields));
        fields.RefuseOthers();
    }

    /// <summary>The kind of the key, which is the same for all lines of a stream.</summary>
    public string Kind { get; }

    public int Database { get; }

    public byte[] Key { get; }

    /// <summary>The keys in the store. A queue has several, and exists if the first does.</summary>
    public byte[][] StoredKeys { get; }

    public long? ExpiresAt { get; }

    public List<byte[]> Commands { get; } = [];

    /// <summary>The value of a string, which is the end of its command.</summary>
    public ReadOnlyMemory<byte> Value => Commands[0].AsMemory(^ValueLength);

    private int ValueLength { get; set; }

    private void Add(Action<PooledBuffer> encode) => Commands.Add(CollectionCommands.Encode(encode));

    private void Encode(PooledBuffer into, string kind, LineFields line)
    {
        switch (kind)
        {
            case LineKind.Value:
                PutCommand.Encode(into, Key, ValueOf(line), expiry: ExpiresAt is { } date ? Expiry.At(date) : Expiry.None);
                break;
            case LineKind.Hash:
                ElementPutCommand.Encode(into, ValueKind.Hash, Key, Name("field"), ValueOf(line));
                break;
            case LineKind.Set:
                ElementPutCommand.Encode(into, ValueKind.Set, Key, Name("member"), []);
                break;
            case LineKind.List:
                ListPushCommand.Encode(into, Key, ListEnd.Last, ValueOf(line));
                break;
            case LineKind.SortedSet:
                SortedSetAddCommand.Encode(into, Key, Name("member", SortedSetFormat.MemberCeiling), line.Score("score"));
                break;
            case LineKind.Queue when !KeyPartitioner.HasTag(Key):
                throw line.Wrong("key", "the name of a queue in braces, such as {mail}");
            case LineKind.Queue:
                var state = new MessageState(Count("attempts"), 0, line.Date("addedAt") ?? long.MaxValue, 0,
                    Optional("id", MessageState.IdCeiling), Optional("error", MessageState.ErrorCeiling));
                state = state with { EarlierAttempts = Count("earlierAttempts") };
                QueueImportCommand.Encode(into, Key, new(state, line.Date("dueAt"), ValueOf(line)));
                break;
            case LineKind.Stream:
                StreamAddCommand.Encode(into, Key, IdSource.Given, line.Id("id"));
                foreach (var pair in line.Objects("fields").Select(json => new LineFields(json)))
                {
                    StreamAddCommand.AddField(into, pair.Bytes("field"), ValueOf(pair));
                    pair.RefuseOthers();
                }

                break;
            case LineKind.Group:
                StreamGroupCommand.Encode(into, Key, Name("group", StreamNames.MaxLength), GroupChange.CreateWithStream, line.Id("lastId"),
                    line.Number("entriesRead") ?? StreamGroup.Unknown);
                break;
            case LineKind.Consumer or LineKind.Pending:
                var isEntry = kind == LineKind.Pending;
                StreamImportCommand.Encode(into, Key, Name("group", StreamNames.MaxLength), isEntry ? line.Id("id") : default, new()
                {
                    Consumer = Name("consumer", StreamNames.MaxLength),
                    DeliveredAt = line.Date(isEntry ? "deliveredAt" : "seenAt") ?? 0,
                    Deliveries = isEntry ? line.Number("deliveries") ?? 1 : 0,
                });
                break;
            case LineKind.State:
                StreamSetIdCommand.Encode(into, Key, line.Id("lastId"), line.Id("maxDeletedId"), line.Number("entriesAdded") ?? -1);
                break;
            default:
                throw line.Wrong("kind", "string, hash, list, set, zset, queue, index, stream, or stream-group, -consumer, -pending or -state");
        }

        uint Count(string name) => (uint)(line.Number(name, int.MaxValue) ?? 0);

        byte[] Name(string name, int ceiling = CommandLimits.NameCeiling) => Check(_limits, line.Bytes(name), name, ceiling);

        byte[] Optional(string name, int ceiling) => Check(CommandLimits.Default, line.FindBytes(name) ?? [], name, ceiling);

        static byte[] Check(CommandLimits limits, byte[] bytes, string name, int ceiling) =>
            limits.CheckName(bytes.Length, name, ceiling) is { } problem ? throw new InvalidDataException(problem) : bytes;
    }

    private byte[] ValueOf(LineFields fields)
    {
        var value = fields.Bytes("value");
        TenantChecks.Value(_limits, ValueLength = value.Length);
        return value;
    }
}
