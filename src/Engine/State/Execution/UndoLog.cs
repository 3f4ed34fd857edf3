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

    private readonly record struct Saved(Space Space, int Start, int KeyLength, int Length, CapturedRecord Captured, bool IsClear);

    private readonly PooledList<Saved> _saved = new();

    // The values above LargeBytes, and the actions that undo clears, both in the order of _saved.
    private readonly List<PooledBuffer> _large = [];
    private readonly List<Action> _restores = [];
    private readonly PooledBuffer _bytes = new();

    private IEnumerable<Saved> Records => Enumerable.Range(0, _saved.Count).Select(i => _saved[i]).Where(saved => !saved.IsClear);

    public void Clear()
    {
        if (_saved.Count == 0 && _bytes.Length == 0)
            return;
        foreach (var large in _large)
            large.Dispose();
        _large.Clear();
        _restores.Clear();
        _saved.Clear();
        _bytes.ClearAndTrim();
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

        if (length > LargeBytes)
        {
            var large = new PooledBuffer(length);
            _large.Add(large);
            large.Write(_bytes.Span[(start + key.Length)..]);
            _bytes.SetLength(start + key.Length);
        }

        _saved.Add(new Saved(space, start, key.Length, length, captured, IsClear: false));
    }

    /// <summary>Like <see cref="Remember"/>, for a key that is known to be absent.</summary>
    public void RememberAbsent(Space space, ReadOnlySpan<byte> key)
    {
        var start = _bytes.Length;
        _bytes.Write(key);
        _saved.Add(new Saved(space, start, key.Length, 0, default, IsClear: false));
    }

    /// <summary>Saves the removal of all records of a space, or of a range. Call it after the change.</summary>
    public void RememberClear(Action restore)
    {
        _restores.Add(restore);
        _saved.Add(new Saved { IsClear = true });
    }

    /// <summary>True if a single record of a keyspace was changed.</summary>
    public bool HasChanged(Keyspace keyspace) => Records.Any(s => s.Space.Keyspace == keyspace);

    /// <summary>Returns the keys that were changed in the selected spaces.</summary>
    public List<(Space Space, byte[] Key)> KeysWhere(Func<Space, bool> isSelected) =>
        [.. Records.Where(s => isSelected(s.Space)).Select(s => (s.Space, _bytes.Span.Slice(s.Start, s.KeyLength).ToArray()))];

    /// <summary>Undoes all changes, the last one first.</summary>
    public void Restore(IGroupState state)
    {
        var large = _large.Count;
        var restores = _restores.Count;
        for (var i = _saved.Count - 1; i >= 0; i--)
        {
            var saved = _saved[i];
            if (saved.IsClear)
                _restores[--restores]();
            else
                state.RestoreRecord(saved.Space, _bytes.Span.Slice(saved.Start, saved.KeyLength), saved.Captured,
                    saved.Length > LargeBytes ? _large[--large].Span : _bytes.Span.Slice(saved.Start + saved.KeyLength, saved.Length));
        }

        Clear();
    }

    public void Dispose()
    {
        Clear();
        _saved.Dispose();
        _bytes.Dispose();
    }
}
