using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>Collects different members for a new sorted set, which replaces the value of a key. Uses the context's scratch buffer.</summary>
internal sealed class SortedSetBuilder : IDisposable
{
    private readonly CommandContext _context;
    private readonly PooledBuffer _whole = new();
    private long _count;

    public SortedSetBuilder(CommandContext context)
    {
        _context = context;
        _whole.WriteByte(CollectionHead.SmallForm);
    }

    /// <summary>Returns false if a ceiling is exceeded.</summary>
    public bool Add(ReadOnlySpan<byte> member, double score)
    {
        Span<byte> value = stackalloc byte[SortedSetFormat.ScoreSize];
        SortedSetFormat.WriteScore(value, score);
        ElementList.Write(_whole, SortedSetFormat.NameOf(member, _context.Scratch), value);
        ElementList.Write(_whole, SortedSetFormat.NameOf(score, member, _context.Scratch), []);
        _count++;
        if (_whole.Length > CommandLimits.WriteCeiling)
            _context.Meter.Exceed(CeilingKind.Writes);
        else if (!_context.Meter.HasMemoryFor(0, _whole.Length, 0))
            _context.Meter.Exceed(CeilingKind.Memory);
        return !_context.Meter.IsExceeded;
    }

    /// <summary>Adds the members at consecutive positions of the open set.</summary>
    public void Add(in SortedSetReader set, long first, long count)
    {
        for (var i = 0L; i < count && set.TryGetAt(first + i, out var member, out var score) && Add(member, score);)
            i++;
    }

    /// <summary>Writes the set; an empty one removes the key. Returns false if the command ends here; its result is written then.</summary>
    public bool TrySave(ReadOnlySpan<byte> key, Expiry expiry)
    {
        if (_context.Reply.RefusesSize(key.Length, 0))
            return false;
        if (_context.Keys.TryGetHeader(key, out var before) && before.Kind == ValueKind.Lock)
            return _context.Reply.Refuse(ResultStatus.WrongKind);
        if (_count > 0 && !_context.Meter.IsExceeded)
            return _context.CollectionWriter.Replace(key, ValueKind.SortedSet, expiry, before, _whole.Span);
        _context.Keys.Remove(key);
        if (_context.Meter.IsExceeded)
            _context.Reply.Write(ResultStatus.LimitExceeded);
        return !_context.Meter.IsExceeded && !_context.Reply.IsRefused;
    }

    /// <summary>Writes the set without an expiry time, and the result: Ok and the number of members.</summary>
    public void Store(ReadOnlySpan<byte> key)
    {
        if (TrySave(key, Expiry.None))
            _context.Reply.WriteNumber(_count);
    }

    public void Dispose() => _whole.Dispose();
}
