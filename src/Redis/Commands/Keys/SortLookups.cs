using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <summary>
/// The strings and fields that the patterns of a SORT name. It returns those of the last read, and notes what the next read must have. A key
/// of another kind, such as a lock, has no value.
/// </summary>
/// <param name="maxKeyBytes">A longer key cannot exist, and is not read.</param>
/// <param name="needsRevisions">True if the result is stored.</param>
internal sealed class SortLookups(int maxKeyBytes, bool needsRevisions)
{
    /// <summary>Each takes up to five accesses, so they fit into one read together with their elements.</summary>
    private const int MaxLookups = CommandLimits.AccessCeiling / 8;

    /// <summary>Bytes of keys, weights and results. Each use counts: many elements can name one long value.</summary>
    private const int MaxBytes = CommandLimits.ResultCeiling;

    /// <summary>Size of a use beside its key and value, so that missing and empty values count too.</summary>
    private const int UseBytes = 4;

    private readonly HashSet<Lookup> _needed = [];
    private readonly Dictionary<Lookup, (byte[]? Value, ulong Revision)> _read = [];
    private Func<bool> _tryReserve = static () => true;

    // Bytes that Find has built and returned since the last read, and the number of its calls.
    private long _bytes, _uses;

    // The allotment suffices up to this size.
    private long _coveredSize;

    /// <summary>False if <see cref="Find(SortPattern, byte[])"/> was asked for a value that was not read.</summary>
    public bool IsComplete { get; private set; }

    /// <summary>The largest size of keys and results so far, bytes. The command reserves a multiple of it.</summary>
    public long Size { get; private set; }

    /// <summary>False if the search has stopped because its allotment could not grow.</summary>
    public bool HasMemory { get; private set; }

    /// <summary>Null within the limits.</summary>
    public string? Error => _needed.Count > MaxLookups ? $"ERR the patterns name more than the limit of {MaxLookups} keys and fields"
        : _bytes > MaxBytes ? $"ERR the keys and values of the patterns are longer than the limit of {MaxBytes} bytes" : null;

    public void EncodeReads(CommandSink sink)
    {
        _read.Clear();
        foreach (var (key, field) in _needed)
        {
            var into = sink.BeginCommand();
            if (field is null)
            {
                GetCommand.Encode(into, key);
            }
            else
            {
                ElementGetCommand.Encode(into, ValueKind.Hash, key);
                ElementGetCommand.AddElement(into, field);
            }

            // The refusal for a key of another kind does not have its revision.
            if (needsRevisions)
                GetCommand.Encode(sink.BeginCommand(), key, headerOnly: true);
        }
    }

    /// <summary>Takes the results of <see cref="EncodeReads"/>.</summary>
    /// <param name="tryReserve">Reserves for <see cref="Size"/>. It is called whenever that has doubled.</param>
    public void Load(ResultCursor values, Func<bool> tryReserve)
    {
        _coveredSize = Math.Max(2 * Size, RespOperation.UncountedResultBytes);
        foreach (var lookup in _needed)
        {
            var result = values.Next();
            var value = result.Status != ResultStatus.Ok ? null : lookup.Field is null ? result.Value.ToArray() : ReadField(result);
            _coveredSize += value?.Length ?? 0;
            _read[lookup] = (value, needsRevisions && values.Next() is { Status: ResultStatus.Ok } header ? header.Revision : 0);
        }

        _needed.Clear();
        (IsComplete, HasMemory, _bytes, _uses, _tryReserve) = (true, true, 0, 0, tryReserve);
    }

    /// <summary>Returns the value that a pattern names for an element. Null if there is none, it was not read, or a limit is exceeded.</summary>
    public byte[]? Find(SortPattern pattern, byte[] element)
    {
        if (_needed.Count > MaxLookups || _bytes > MaxBytes || !HasMemory)
            return null;
        var value = pattern.IsElement ? element : pattern.NamesKeys ? Find(new Lookup(pattern.KeyOf(element), pattern.Field)) : null;
        _bytes += value?.Length ?? 0;
        Size = Math.Max(Size, _bytes + (UseBytes * ++_uses));
        if (Size > _coveredSize)
        {
            _coveredSize = 2 * Size;
            HasMemory = _tryReserve();
            IsComplete &= HasMemory;
        }

        return value;
    }

    /// <summary>Adds a condition for each key that was used, and drops the values.</summary>
    public void AddConditions(CommandSink sink)
    {
        foreach (var lookup in _needed)
            sink.AddCondition(lookup.Key, _read[lookup].Revision);
        _read.Clear();
    }

    private static byte[]? ReadField(CommandResult result)
    {
        var items = new ByteReader(new CollectionResult(result).Items);
        return ElementGetCommand.ReadValue(ref items, out var value) ? value.ToArray() : null;
    }

    private byte[]? Find(Lookup lookup)
    {
        _bytes += lookup.Key.Length + (lookup.Field?.Length ?? 0);
        if (lookup.Key.Length > maxKeyBytes)
            return null;
        _needed.Add(lookup);
        IsComplete &= _read.TryGetValue(lookup, out var read);
        return read.Value;
    }

    /// <param name="Field">Null for a string. Never empty.</param>
    private readonly record struct Lookup(byte[] Key, byte[]? Field)
    {
        public bool Equals(Lookup other) => Key.AsSpan().SequenceEqual(other.Key) && Field.AsSpan().SequenceEqual(other.Field);

        public override int GetHashCode()
        {
            var hash = new HashCode();
            hash.AddBytes(Key);
            hash.AddBytes(Field);
            return hash.ToHashCode();
        }
    }
}
