using System.Globalization;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Hosting.Commands;

/// <summary>A call of a custom command: the keys and the argument of its caller, the time, and the result.</summary>
public readonly ref struct CommandContext
{
    private readonly CustomCall _call;

    internal CommandContext(CustomCall call, ReadOnlySpan<byte> argument)
    {
        _call = call;
        Argument = argument;
    }

    /// <summary>Argument of the caller; empty if it gave none.</summary>
    public ReadOnlySpan<byte> Argument { get; }

    /// <summary>Number of keys that the caller has given, at least 1.</summary>
    public int KeyCount => _call.KeyCount;

    /// <summary>
    /// Log time of the call, the same on every replica. It can differ from the wall clocks. It goes back only when the partition moves to a
    /// group with an earlier log time: treat a stored time that lies in the future as the present.
    /// </summary>
    public DateTimeOffset Time => DateTimeOffset.FromUnixTimeMilliseconds(_call.Time);

    /// <summary>Revision of all records that the call writes. It is greater than that of each earlier write of the keys.</summary>
    public ulong Revision => _call.Revision;

    /// <summary>Returns a key of the caller by its number, from 0. The code can read and change these keys only.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The caller has given fewer keys.</exception>
    public CommandKey Key(int number)
    {
        _call.GetKey(number);
        return new CommandKey(_call, number);
    }

    /// <summary>Sets the reply for the caller: <see cref="CommandOutcome.Reply"/>. A later reply replaces it.</summary>
    public void Reply(ReadOnlySpan<byte> reply) => _call.Reply(reply);

    /// <inheritdoc cref="Reply(ReadOnlySpan{byte})"/>
    public void Reply(string reply) => _call.Reply(StrictText.Encode(reply, nameof(reply)));

    /// <summary>Replies with a decimal integer.</summary>
    public void Reply(long reply) => Reply(reply.ToString(CultureInfo.InvariantCulture));

    /// <summary>
    /// Refuses the call: it changes nothing, whatever the code has written, and the caller gets the reason as
    /// <see cref="CommandOutcome.Refusal"/>. The code continues, so return after it.
    /// </summary>
    public void Refuse(string reason)
    {
        ArgumentNullException.ThrowIfNull(reason);
        _call.Refuse(reason);
    }
}
