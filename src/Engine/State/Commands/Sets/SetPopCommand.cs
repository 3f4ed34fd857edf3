using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>
/// Removes random members of a set, like Redis SPOP. The sender draws the seed, because all replicas must remove the same members.
/// Result: Ok and the members, an <see cref="ElementList"/> in byte order.
/// Body: maximum number of members (8; not negative), seed (8), key (the rest).
/// </summary>
public readonly ref struct SetPopCommand : IRecordCommand<SetPopCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<SetPopCommand>(
        CommandKind.SetPop, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? SetCost.OfMembers(records, command.Key, command.Count) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public long Count { get; private init; }

    public long Seed { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long count, long seed)
    {
        into.WriteEnvelope(CommandKind.SetPop);
        into.WriteInt64(count);
        into.WriteInt64(seed);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SetPopCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var count) || count < 0 || !reader.TryReadInt64(out var seed))
            return false;
        command = new SetPopCommand { Count = count, Seed = seed, Key = reader.Rest };
        return true;
    }

    void ICommand<SetPopCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.SPop);
        var (set, writer, popped) = (context.Collection, context.CollectionWriter, context.Scratch);
        popped.Clear();
        if (!writer.TryOpen(Key, ValueKind.Set))
            return;
        var count = Math.Min(Count, set.Count);
        // Each member is found, and then removed.
        if (count >= CommandLimits.AccessCeiling / 2)
        {
            context.Meter.Exceed(CeilingKind.Accesses);
        }
        else if (count > 0)
        {
            var positions = RandomPositions.Draw(count, set.Count, Seed);
            Array.Sort(positions);
            for (var i = 0; i < positions.Length && set.TryGetNameAt(positions[i], out var member) && writer.Remove(member); i++)
                ElementList.Write(popped, member, []);
        }

        if (!writer.Save(Key))
            return;
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.Write(popped.Span);
    }
}
