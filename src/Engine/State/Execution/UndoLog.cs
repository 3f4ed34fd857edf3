using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Earlier versions of the records that an entry changes, so that the whole entry can be undone. A version that the store keeps
/// unchanged is stored as an address, not as a copy.
/// </summary>
/// <remarks>A batch of blind writes therefore reads no disk. A layer of new values above the state would slow every read.</remarks>
internal sealed class UndoLog : IDisposable
{
    private const int LargeBytes = 64 << 10;

    private readonly record struct Saved(Space Space, int Start, int KeyLength, int Length, CapturedRecord Captured, PooledBuffer? Large,
        Action? Restore);

    private readonly List<Saved> _saved = [];
    private readonly PooledBuffer _bytes = new();

    public void Clear()
    {
        if (_saved.Count == 0 && _bytes.Length == 0)
            return;
        foreach (var saved in _saved)
            saved.Large?.Dispose();
        _saved.Clear();
        if (_bytes.Length > 16 * LargeBytes)
            _bytes.Dispose();
        _bytes.Clear();
    }

    /// <summary>
    /// Saves the current version of a record. Call it before the change; <paramref name="revision"/> is the revision of the entry's own
    /// records in this space.
    /// </summary>
    public void Remember(StagedState state, Space space, ReadOnlySpan<byte> key, ulong revision)
    {
        var start = _bytes.Length;
        _bytes.Write(key);
        var captured = state.CaptureRecord(space, key, _bytes);
        var length = _bytes.Length - start - key.Length;
        // An imported record can have this revision too. An attempt must restore it, and is short enough to save every version.
        if (captured is { Existed: true, Address: 0 } && captured.Header.Revision == revision && !state.IsAttempt)
        {
            // The entry wrote this version itself, so the original is already saved.
            _bytes.SetLength(start);
            return;
        }

        PooledBuffer? large = null;
        if (length > LargeBytes)
        {
            large = new PooledBuffer(length);
            large.Write(_bytes.Span[(start + key.Length)..]);
            _bytes.SetLength(start + key.Length);
        }

        _saved.Add(new Saved(space, start, key.Length, length, captured, large, null));
    }

    /// <summary>Saves the removal of all records of a space, or of a range. Call it after the change.</summary>
    public void RememberClear(Action restore) => _saved.Add(new Saved(default, 0, 0, 0, default, null, restore));

    /// <summary>True if a single record of a keyspace was changed.</summary>
    public bool HasChanged(Keyspace keyspace) => _saved.Exists(s => s.Restore is null && s.Space.Keyspace == keyspace);

    /// <summary>Returns the keys that were changed in the selected spaces.</summary>
    public List<(Space Space, byte[] Key)> KeysWhere(Func<Space, bool> isSelected) =>
        [.. _saved.Where(s => s.Restore is null && isSelected(s.Space))
            .Select(s => (s.Space, _bytes.Span.Slice(s.Start, s.KeyLength).ToArray()))];

    /// <summary>Undoes all changes, the last one first.</summary>
    public void Restore(IGroupState state)
    {
        for (var i = _saved.Count - 1; i >= 0; i--)
        {
            var saved = _saved[i];
            if (saved.Restore is { } restore)
                restore();
            else
                state.RestoreRecord(saved.Space, _bytes.Span.Slice(saved.Start, saved.KeyLength), saved.Captured,
                    saved.Large is { } large ? large.Span : _bytes.Span.Slice(saved.Start + saved.KeyLength, saved.Length));
        }

        Clear();
    }

    public void Dispose()
    {
        Clear();
        _bytes.Dispose();
    }
}
