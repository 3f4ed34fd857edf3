using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>
/// Moves a member from one set to another, like Redis SMOVE. Both keys keep their expiry times.
/// Result: Ok and 1; Ok and 0 if the source lacks the member. If the source is absent, the kind of the target does not matter.
/// Body: source (length, bytes), target (length, bytes), member (the rest).
/// </summary>
public readonly ref struct SetMoveCommand : ICommand<SetMoveCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<SetMoveCommand>(CommandKind.SetMove,
            CommandTraits.LeadsToRemoval | CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.From, command.To) : default,
            EstimateCost = static (records, body) =>
                TryRead(body, out var command) ? records.GetChangeCost(command.From, 1) + records.GetChangeCost(command.To, 1) : 0,
        };

    public ReadOnlySpan<byte> From { get; private init; }

    public ReadOnlySpan<byte> To { get; private init; }

    public ReadOnlySpan<byte> Member { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> from, ReadOnlySpan<byte> to, ReadOnlySpan<byte> member)
    {
        into.WriteEnvelope(CommandKind.SetMove);
        into.WriteBytes(from);
        into.WriteBytes(to);
        into.Write(member);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SetMoveCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var from) || !reader.TryReadBytes(out var to))
            return false;
        command = new SetMoveCommand { From = from, To = to, Member = reader.Rest };
        return true;
    }

    void ICommand<SetMoveCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.SAdd);
        var (set, writer) = (context.Collection, context.CollectionWriter);
        if (!set.TryOpen(From, ValueKind.Set))
            return;
        var isMember = set.GetLength(Member) >= 0;
        var removedBytes = set.Count == 1 ? From.Length + set.Bytes : 0;
        context.Quota.WillMoveRecords(set.Head is null ? 0 : 1);
        if ((isMember || set.Count > 0) && !writer.TryOpen(To, ValueKind.Set))
            return;
        if (isMember && !From.SequenceEqual(To))
        {
            // The target comes first: a quota can refuse it, but not the removal.
            context.Quota.WillMoveElement(Member.Length, removedBytes, hasTarget: set.Count > 0);
            writer.Put(Member, []);
            if (!context.Keys.GuardsAllow(From) || !writer.Save(To) || !writer.TryOpen(From, ValueKind.Set))
                return;
            context.Cause.Set(KeyEvent.SRem);
            writer.Remove(Member);
            if (!writer.Save(From))
                return;
        }

        context.Reply.WriteNumber(isMember ? 1 : 0);
    }
}
