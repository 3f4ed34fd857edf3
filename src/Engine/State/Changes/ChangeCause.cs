using System.Runtime.InteropServices;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Changes;

/// <summary>
/// The cause of the changes that the running command makes. A command calls <see cref="Set"/> before it writes, and the change history keeps
/// the resulting <see cref="KeyEvent"/> list with each change. Used by the applying thread only.
/// </summary>
/// <remarks>Invariant: below feature level 3 the lists are empty, because earlier versions cannot read them (<c>KeyEventTests</c>).</remarks>
internal sealed class ChangeCause
{
    private readonly byte[] _events = new byte[5];
    private KeyEvent _first;
    private KeyEvent? _second;
    private List<byte>? _prepared;

    /// <summary>True if the group's feature level allows events.</summary>
    public bool IsRecorded { get; set; }

    /// <summary>True if the next change gets <see cref="KeyEvent.NextCommand"/>.</summary>
    public bool BeginsCommand { get; set; }

    /// <summary>Sets the events of the following writes.</summary>
    public void Set(KeyEvent first, KeyEvent? second = null) => (_first, _second, _prepared) = (first, second, null);

    /// <summary>Like <see cref="Set"/>, for a write that may also set an expiry time.</summary>
    public void SetWithExpiry(KeyEvent first, Expiry expiry) => Set(first, expiry.IsTime ? KeyEvent.Expire : null);

    /// <summary>Sets the events that a transaction has collected for the key of the next change; null if they are unknown.</summary>
    public void SetPrepared(List<byte>? events) => (_first, _second, _prepared) = (KeyEvent.Write, null, events);

    /// <summary>Returns the events of a write. They are valid until the next call.</summary>
    /// <param name="hasExpired">True if the write replaces a record that has expired and was not removed yet.</param>
    public ReadOnlySpan<byte> OfWrite(bool isNew, bool hasExpired)
    {
        if (!IsRecorded || _prepared is not null)
            return CollectionsMarshal.AsSpan(_prepared);
        (_events[0], _events[1]) = ((byte)KeyEvent.Expired, (byte)KeyEvent.New);
        (_events[2], _events[3]) = ((byte)_first, (byte)_second.GetValueOrDefault());
        return Take(hasExpired ? 0 : isNew ? 1 : 2, _second is null ? 3 : 4);
    }

    /// <summary>Like <see cref="OfWrite"/>, for the removal of a key.</summary>
    public ReadOnlySpan<byte> OfRemoval(bool isExpired)
    {
        if (!IsRecorded || _prepared is not null)
            return CollectionsMarshal.AsSpan(_prepared);
        var last = isExpired ? KeyEvent.Expired : _first == KeyEvent.RenameFrom ? KeyEvent.RenameFrom : KeyEvent.Delete;
        (_events[0], _events[1]) = ((byte)_first, (byte)last);
        return Take(RemovesElements(_first) ? 0 : 1, 2);
    }

    private ReadOnlySpan<byte> Take(int start, int end)
    {
        if (BeginsCommand)
            (_events[end++], BeginsCommand) = ((byte)KeyEvent.NextCommand, false);
        return _events.AsSpan()[start..end];
    }

    /// <summary>True for events that precede the removal of a collection which they have left empty.</summary>
    private static bool RemovesElements(KeyEvent cause) => cause is KeyEvent.HDel or KeyEvent.LPop or KeyEvent.RPop or KeyEvent.LRem or KeyEvent.LTrim
        or KeyEvent.SRem or KeyEvent.SPop or (>= KeyEvent.ZRem and <= KeyEvent.ZPopMax);
}
