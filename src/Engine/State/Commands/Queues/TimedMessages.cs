using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// The messages of a queue that have a state and a due time of their own: delayed, failed and moved ones, and those of feature level 3.
/// The lease of such a message is a later due time. State and value of level 3 are in <see cref="QueueStorage.OldMessages"/> until they move.
/// </summary>
internal readonly struct TimedMessages(CommandContext context, QueueStorage storage, QueueHead head)
{
    private const int TimeSize = SortedSetFormat.ScoreSize;

    private QueueElements Main => storage.Main;

    public bool Contains(ReadOnlySpan<byte> number) => head.Timed > 0 && Main.GetLength([QueueNames.State, .. number]) >= 0;

    /// <summary>Returns the state with its time as a log time; null if the message is absent or has no value.</summary>
    public MessageState? Find(ReadOnlySpan<byte> number, out double due)
    {
        var entry = head.Timed > 0 && number.Length <= OpenQueue.NumberCeiling ? GetEntry(number) : null;
        due = SortedSetFormat.ReadScore(entry);
        if (entry is null || GetLength(number) < 0)
            return null;
        var state = MessageState.Read(
            entry.Length > TimeSize ? entry.AsSpan(TimeSize) : storage.OldMessages?.Get(QueueKeys.StateName(number), MessageState.Ceiling));
        return QueueLease.AfterRestore(state, context) with { AddedAt = state.AddedAt + Main.Shift };
    }

    /// <summary>Returns the length of a value; -1 if there is none.</summary>
    public int GetLength(ReadOnlySpan<byte> number) => Main.GetLength([QueueNames.Value, .. number]) is >= 0 and var length
        ? length : storage.OldMessages?.GetLength(QueueKeys.ValueName(number)) ?? -1;

    public byte[] GetValue(ReadOnlySpan<byte> number) =>
        Main.Get([QueueNames.Value, .. number]) ?? storage.OldMessages?.Get(QueueKeys.ValueName(number)) ?? [];

    public void SetValue(ReadOnlySpan<byte> number, byte[] value) => Main.Set([QueueNames.Value, .. number], value);

    /// <summary>Adds or changes the state of a message. The due time is in the queue's scale.</summary>
    public void Set(ReadOnlySpan<byte> number, in MessageState state, double due)
    {
        if (!Unschedule(number))
            head.Timed++;
        var place = QueueNames.PlaceOf(due, number);
        var encoded = (state with { AddedAt = state.AddedAt - Main.Shift }).Encode(context.Scratch);
        Main.Set([QueueNames.State, .. number], [.. place.AsSpan(1, TimeSize), .. encoded]);
        Main.Put(place, []);
    }

    public void Remove(ReadOnlySpan<byte> number)
    {
        if (Unschedule(number))
            head.Timed--;
        Main.Set([QueueNames.State, .. number], null);
        if (Main.GetLength([QueueNames.Value, .. number]) >= 0)
            Main.Set([QueueNames.Value, .. number], null);
        else
            RemoveOld(number);
    }

    /// <summary>Moves up to a number of messages, or a page of bytes, from the hash of level 3 into the queue.</summary>
    public void Convert(int steps)
    {
        if (head.Timed <= 0 || storage.OldMessages is not { } old)
            return;
        var prefix = QueueKeys.ValueName([]);
        for (var i = 0; i < steps && context.Meter.TouchedBytes < QueueTakeCommand.PageBytes && old.TryFind(prefix, out var name, i); i++)
        {
            if (!name.StartsWith(prefix))
                return;
            var number = name[prefix.Length..].ToArray();
            if (Find(number, out var due) is { } state)
            {
                SetValue(number, GetValue(number));
                Set(number, state, due);
                RemoveOld(number);
            }
            else if (QueueNames.IsNumber(number))
            {
                RemoveOld(number);
            }
        }
    }

    private byte[]? GetEntry(ReadOnlySpan<byte> number) => Main.Get([QueueNames.State, .. number], TimeSize + MessageState.Ceiling + sizeof(uint));

    private bool Unschedule(ReadOnlySpan<byte> number)
    {
        if (GetEntry(number) is not { } entry)
            return false;
        Main.Remove(QueueNames.PlaceOf(SortedSetFormat.ReadScore(entry), number));
        return true;
    }

    private void RemoveOld(ReadOnlySpan<byte> number)
    {
        storage.OldMessages?.Set(QueueKeys.ValueName(number), null);
        storage.OldMessages?.Set(QueueKeys.StateName(number), null);
    }
}
