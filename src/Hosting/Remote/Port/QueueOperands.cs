using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Audit;

namespace RaftKv.Hosting.Remote;

/// <summary>Reads the queues that a client's write names.</summary>
internal static class QueueOperands
{
    /// <summary>
    /// True if the keys are those of a queue, and messages move only to its dead letters or back. No quota refuses a move, so other targets
    /// would be new keys without a limit. The kinds that a full disk accepts must move nothing.
    /// </summary>
    public static bool AreValid(CommandKind kind, ReadOnlySpan<byte> body) => AreValidKeys(kind, KeysOf(body));

    /// <inheritdoc cref="AreValid"/>
    public static bool AreValidKeys(CommandKind kind, ReadOnlySpan<byte> keys)
    {
        if (!TryRead(keys, out var source, out var target))
            return false;
        if (target.IsEmpty)
            return kind is not (CommandKind.QueueMove or CommandKind.QueueDeadLetter);
        return kind switch
        {
            CommandKind.QueueTake => AreDeadLettersOf(source, target) || AreDeadLettersOf(target, source),
            CommandKind.QueueDeadLetter or CommandKind.QueueExchange or CommandKind.QueueWork => AreDeadLettersOf(source, target),
            CommandKind.QueueMove => AreDeadLettersOf(target, source),
            _ => false,
        };
    }

    /// <summary>Describes a retry or a discard of dead letters for the audit log; null for any other command.</summary>
    public static (string Action, string Detail)? FindAuditedAction(CommandKind kind, ReadOnlySpan<byte> body)
    {
        if (kind is not (CommandKind.QueueTake or CommandKind.QueueMove or CommandKind.QueueRemove or CommandKind.QueueClear)
            || !TryRead(KeysOf(body), out var source, out var target) || !source.EndsWith(QueueKeys.DeadSuffix)
            || (kind == CommandKind.QueueTake && target.IsEmpty))
            return null;
        var messages = kind is CommandKind.QueueMove or CommandKind.QueueRemove && QueueRemoveCommand.TryRead(body, out var removal)
            ? PrintableText.OfKey(removal.Number)
            : "all";
        // A retry has the name of its target, which a prefix puts in braces.
        var name = target.IsEmpty ? source : target is [(byte)'{', .. var inner, (byte)'}'] && !inner.Contains((byte)'}') ? inner : target;
        return (target.IsEmpty ? AuditTrail.DiscardDeadLetter : AuditTrail.RetryDeadLetters, $"{messages} of queue {PrintableText.OfKey(name)}");
    }

    private static bool AreDeadLettersOf(ReadOnlySpan<byte> queue, ReadOnlySpan<byte> dead) =>
        !queue.EndsWith(QueueKeys.DeadSuffix) && dead.StartsWith(queue) && dead[queue.Length..].SequenceEqual(QueueKeys.DeadSuffix);

    private static ReadOnlySpan<byte> KeysOf(ReadOnlySpan<byte> body) => new ByteReader(body).TryReadBytes(out var field) ? field : default;

    private static bool TryRead(ReadOnlySpan<byte> field, out ReadOnlySpan<byte> source, out ReadOnlySpan<byte> target)
    {
        var keys = new ByteReader(field);
        source = ReadPrefix(ref keys);
        target = ReadPrefix(ref keys);
        return field.SequenceEqual(QueueKeys.Encode(source, target));
    }

    /// <summary>Reads the three keys of a queue, and returns the prefix of the first.</summary>
    private static ReadOnlySpan<byte> ReadPrefix(scoped ref ByteReader keys) =>
        keys.TryReadBytes(out var due) && keys.TryReadBytes(out _) && keys.TryReadBytes(out _) && due.EndsWith(QueueKeys.DueSuffix)
            ? due[..^QueueKeys.DueSuffix.Length]
            : default;
}
