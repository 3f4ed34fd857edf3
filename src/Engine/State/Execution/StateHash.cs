using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Running hash over all entries that a replica has applied since its group reached feature level 1, with their results and, from level 3 on,
/// the records that they have written. Replicas with equal hashes have equal states;
/// <see cref="Commands.Control.CompareStatesCommand"/> compares them.
/// Stored in the group's own record <c>state-hash</c>: index, hash, index and hash of the mark (8 bytes each). Used by the applying thread
/// only.
/// Invariant: the hash belongs to the last applied entry, also after a restart and after a snapshot (<c>StateHashTests</c>).
/// </summary>
/// <remarks>Records of transactions under way are left out: each replica stores these when it saves its state.</remarks>
internal sealed class StateHash(IGroupState state)
{
    /// <summary>Feature level from which the hash covers written records.</summary>
    public const int RecordsLevel = 3;

    private const int Words = 4;

    private ulong _value;
    private ulong _savedAt;

    /// <summary>Hash of the last applied entry.</summary>
    public ulong Value => _value;

    /// <summary>Hash before the last entry that compared states.</summary>
    public StateMark Mark { get; private set; }

    /// <summary>True if an entry was applied since the last comparison that covers it.</summary>
    public bool HasUncomparedChanges => ChangedAt > ComparedAt;

    /// <summary>Index of the last applied entry that was not a comparison.</summary>
    public ulong ChangedAt { get; private set; }

    /// <summary>Index up to which the replicas are known to be equal.</summary>
    private ulong ComparedAt { get; set; }

    public static ReadOnlySpan<byte> Key => "state-hash"u8;

    /// <summary>Returns the hash in a stored record.</summary>
    public static ulong ValueOf(ReadOnlySpan<byte> record) => BinaryPrimitives.ReadUInt64LittleEndian(record[8..]);

    /// <summary>Adds an applied entry to the hash.</summary>
    /// <param name="written">Hash of the records that the entry has written; 0 for none.</param>
    public void Add(in AppliedPosition position, ReadOnlySpan<byte> command, ReadOnlySpan<byte> result, ulong written)
    {
        Span<byte> words = stackalloc byte[(Words + 1) * sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(words, _value);
        BinaryPrimitives.WriteUInt64LittleEndian(words[8..], position.Index);
        BinaryPrimitives.WriteUInt64LittleEndian(words[16..], position.Term);
        BinaryPrimitives.WriteUInt64LittleEndian(words[24..], XxHash3.HashToUInt64(command));
        BinaryPrimitives.WriteUInt64LittleEndian(words[32..], XxHash3.HashToUInt64(result) + written);
        _value = XxHash3.HashToUInt64(words);
        if (Mark.Index != position.Index)
            ChangedAt = position.Index;
    }

    /// <summary>Stores the current hash as the mark, when an entry compares states.</summary>
    /// <param name="index">Index of the entry.</param>
    /// <param name="compared">Index of the last mark at which the replicas were equal; 0 if there is none.</param>
    public void SetMark(ulong index, ulong compared)
    {
        Mark = new StateMark(index, _value);
        ComparedAt = Math.Max(ComparedAt, compared);
    }

    public void Save()
    {
        var applied = state.Applied.Index;
        if (applied == _savedAt)
            return;
        Span<byte> value = stackalloc byte[Words * sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(value, applied);
        BinaryPrimitives.WriteUInt64LittleEndian(value[8..], _value);
        BinaryPrimitives.WriteUInt64LittleEndian(value[16..], Mark.Index);
        BinaryPrimitives.WriteUInt64LittleEndian(value[24..], Mark.Hash);
        state.Write(Keyspace.System, Key, new RecordHeader(applied, 0), value);
        _savedAt = applied;
    }

    public void Load()
    {
        using var value = new PooledBuffer();
        (_value, _savedAt, Mark, ChangedAt, ComparedAt) = (0, 0, default, state.Applied.Index, 0);
        if (!state.Read(new Space(0, Keyspace.System), Key, value, out _))
            return;
        var reader = new ByteReader(value.Span);
        var isWhole = reader.TryReadUInt64(out _savedAt) & reader.TryReadUInt64(out _value) & reader.TryReadUInt64(out var index)
            & reader.TryReadUInt64(out var hash) & reader.AtEnd;
        Invariant.That(isWhole && _savedAt == state.Applied.Index,
            $"group {state.Group}: the state is at index {state.Applied.Index}, its hash was saved at {_savedAt}");
        Mark = new StateMark(index, hash);
    }
}
