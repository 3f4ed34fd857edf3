using System.Security.Cryptography;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Checks that a field of a hash has a value, or is absent. A transaction that has read the field begins with this command, and so does not depend
/// on the other fields.
/// Result: Ok or ConditionFailed. A key of another kind fails the condition.
/// Body: key (length, bytes), field (length, bytes), then 0 for absent (1); or 1 (1) and the value; or 2 (1) and its SHA-256.
/// </summary>
public readonly ref struct HashRequireCommand : IRecordCommand<HashRequireCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<HashRequireCommand>(
        CommandKind.HashRequire, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch);

    private const byte Absent = 0, Value = 1, Digest = 2;

    public ReadOnlySpan<byte> Key { get; private init; }

    public ReadOnlySpan<byte> Field { get; private init; }

    private byte Form { get; init; }

    private ReadOnlySpan<byte> Expected { get; init; }

    /// <summary>Appends the command to <paramref name="into"/>. <paramref name="value"/> is ignored unless the field must exist.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field, bool exists, ReadOnlySpan<byte> value)
    {
        into.WriteEnvelope(CommandKind.HashRequire);
        into.WriteBytes(key);
        into.WriteBytes(field);
        var form = !exists ? Absent : value.Length <= SHA256.HashSizeInBytes ? Value : Digest;
        into.WriteByte(form);
        if (form == Value)
            into.Write(value);
        else if (form == Digest)
            into.Advance(SHA256.HashData(value, into.GetSpan(SHA256.HashSizeInBytes)));
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HashRequireCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !reader.TryReadBytes(out var field) || !reader.TryReadByte(out var form))
            return false;
        command = new HashRequireCommand { Key = key, Field = field, Form = form, Expected = reader.Rest };
        return (form, reader.Rest.Length) is (Absent, 0) or (Value, _) or (Digest, SHA256.HashSizeInBytes);
    }

    void ICommand<HashRequireCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        if (context.Keys.TryGetHeader(Key, out var header) && header.Kind != ValueKind.Hash)
            context.Reply.Write(ResultStatus.ConditionFailed);
        else if (context.Collection.TryOpen(Key, ValueKind.Hash))
            context.Reply.Write(IsMet(context.Collection) ? ResultStatus.Ok : ResultStatus.ConditionFailed);
    }

    private bool IsMet(CollectionReader hash)
    {
        if (Form == Absent)
            return hash.GetLength(Field) < 0;
        if (!hash.TryGet(Field, out var value))
            return false;
        Span<byte> digest = stackalloc byte[SHA256.HashSizeInBytes];
        return Expected.SequenceEqual(Form == Value ? value : digest[..SHA256.HashData(value, digest)]);
    }
}
