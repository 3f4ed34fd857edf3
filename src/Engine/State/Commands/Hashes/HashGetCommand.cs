using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Reads fields of a hash, like Redis HMGET. Without fields it only describes the hash.
/// Result: <see cref="CollectionResult"/>. Items, for each field: 0 if it is absent, else the length of its value + 1 (length), and the value
/// unless only lengths are read.
/// Body: whether only lengths are read (1), key (length, bytes), fields (length, bytes each) to the end.
/// </summary>
public readonly ref struct HashGetCommand : IRecordCommand<HashGetCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HashGetCommand>(CommandKind.HashGet, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) =>
                TryRead(body, out var command) && !command.LengthsOnly ? records.GetElementLengths(command.Key, command.Fields) : 0,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public bool LengthsOnly { get; private init; }

    public ByteReader Fields { get; private init; }

    /// <summary>Appends a command without fields to <paramref name="into"/>. <see cref="AddField"/> adds them.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, bool lengthsOnly = false)
    {
        into.WriteEnvelope(CommandKind.HashGet);
        into.WriteByte(lengthsOnly ? (byte)1 : (byte)0);
        into.WriteBytes(key);
    }

    /// <summary>Adds a field to the command at the end of <paramref name="into"/>.</summary>
    public static void AddField(PooledBuffer into, ReadOnlySpan<byte> field) => into.WriteBytes(field);

    /// <summary>Reads the next of the <see cref="CollectionResult.Items"/> if only lengths are read. Returns -1 for an absent field.</summary>
    /// <exception cref="InvalidDataException">There is no further item.</exception>
    public static int ReadLength(scoped ref ByteReader items) =>
        items.TryReadLength(out var length) ? length - 1 : throw CommandResult.InvalidResult();

    /// <summary>Reads the next of the <see cref="CollectionResult.Items"/>. Returns false for an absent field.</summary>
    /// <exception cref="InvalidDataException">There is no further item.</exception>
    public static bool ReadValue(scoped ref ByteReader items, out ReadOnlySpan<byte> value)
    {
        var length = ReadLength(ref items);
        return items.TryReadExactly(Math.Max(length, 0), out value) ? length >= 0 : throw CommandResult.InvalidResult();
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HashGetCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var lengthsOnly) || lengthsOnly > 1 || !reader.TryReadBytes(out var key))
            return false;
        command = new HashGetCommand { Key = key, LengthsOnly = lengthsOnly == 1, Fields = reader };
        return reader.TryCountBytes(out _);
    }

    void ICommand<HashGetCommand>.Apply(CommandContext context)
    {
        var (hash, result) = (context.Collection, context.Reply.Buffer);
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        hash.WriteResult();
        for (var fields = Fields; !context.Meter.IsExceeded && fields.TryReadBytes(out var field);)
        {
            if (LengthsOnly)
            {
                context.Meter.CountAccess();
                result.WriteLength(hash.GetLength(field) + 1);
                continue;
            }

            var exists = hash.TryGet(field, out var value);
            result.WriteLength(exists ? value.Length + 1 : 0);
            result.Write(exists ? value : []);
        }
    }
}
