using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.HyperLogLogs;

/// <summary>
/// Adds elements to a <see cref="HyperLogLog"/>, or creates it, like Redis PFADD. The sender hashes them. The key keeps its expiry time.
/// Result: Ok and 1 if the value has changed, else Ok and 0; or see <see cref="HyperLogLogEditor"/>.
/// Body: key (length, bytes), then for each element the index of its register (2) and its rank (1).
/// </summary>
public readonly ref struct HyperLogLogAddCommand : IRecordCommand<HyperLogLogAddCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HyperLogLogAddCommand>(CommandKind.HyperLogLogAdd, CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command)
                ? HyperLogLogEditor.EstimateCost(records.GetLength(command.Key), command.Elements.Length / ElementSize) : 0,
        };

    private const int ElementSize = 3;

    public ReadOnlySpan<byte> Key { get; private init; }

    private ReadOnlySpan<byte> Elements { get; init; }

    /// <summary>Appends a command without elements to <paramref name="into"/>. <see cref="AddElement"/> adds them.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.HyperLogLogAdd);
        into.WriteBytes(key);
    }

    /// <summary>Adds an element to the command at the end of <paramref name="into"/>.</summary>
    public static void AddElement(PooledBuffer into, ReadOnlySpan<byte> element)
    {
        var (index, rank) = ElementHash.Locate(element);
        into.Write([(byte)index, (byte)(index >> 8), (byte)rank]);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HyperLogLogAddCommand command)
    {
        var reader = new ByteReader(body);
        var hasKey = reader.TryReadBytes(out var key);
        command = new HyperLogLogAddCommand { Key = key, Elements = reader.Rest };
        var rest = reader.Rest;
        while (rest is [_, < HyperLogLog.RegisterCount >> 8, >= 1 and <= HyperLogLog.MaxRank, ..])
            rest = rest[ElementSize..];
        return hasKey && rest.IsEmpty;
    }

    void ICommand<HyperLogLogAddCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.PfAdd);
        if (!HyperLogLogEditor.TryOpen(context, Key, out var before))
            return;
        var isChanged = before.Revision == 0;
        // An element that is repeated must not repeat the search in the sparse form.
        var remembers = Elements.Length > ElementSize && !HyperLogLog.IsDense(context.Scratch.Span);
        Span<byte> reached = stackalloc byte[remembers ? HyperLogLog.RegisterCount : 0];
        reached.Clear();
        for (var rest = Elements; !rest.IsEmpty; rest = rest[ElementSize..])
        {
            var (index, rank) = (BinaryPrimitives.ReadUInt16LittleEndian(rest), rest[2]);
            if (remembers && reached[index] >= rank)
                continue;
            if (remembers)
                reached[index] = rank;
            if (!HyperLogLogEditor.TryRaise(context, index, rank, ref isChanged))
                return;
        }

        if (isChanged)
            HyperLogLogEditor.Save(context, Key, before);
        context.Reply.WriteNumber(isChanged ? 1 : 0);
    }
}
