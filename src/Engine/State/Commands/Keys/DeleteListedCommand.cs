using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Removes a key that a scan has listed. Unlike <see cref="DeleteCommand"/>, it spares a lock that has taken the key's place since then.
/// Result: Ok and the number of removed keys. Body: 1 to spare a collection too, else 0 (1), key (the rest).
/// </summary>
public readonly ref struct DeleteListedCommand : IRecordCommand<DeleteListedCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<DeleteListedCommand>(
        CommandKind.DeleteListed, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        ForClients = CommandDefinition.IsWellFormed<DeleteListedCommand>,
        EstimateCost = null,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    private bool ValuesOnly { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, bool valuesOnly)
    {
        into.WriteEnvelope(CommandKind.DeleteListed);
        into.WriteByte(valuesOnly ? (byte)1 : (byte)0);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out DeleteListedCommand command)
    {
        var isValid = body is [0 or 1, ..];
        command = isValid ? new DeleteListedCommand { Key = body[1..], ValuesOnly = body[0] == 1 } : default;
        return isValid;
    }

    void ICommand<DeleteListedCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        var isRemoved = context.Keys.TryGetListed(Key, out var listed) && listed.IsData(ValuesOnly) && context.Keys.Remove(Key);
        context.Reply.WriteNumber(isRemoved ? 1 : 0);
    }
}
