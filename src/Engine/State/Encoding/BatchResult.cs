namespace RaftKv.Engine.State.Encoding;

/// <summary>Reads the results of a batch's commands in order: <c>while (results.MoveNext()) ...</c></summary>
public ref struct BatchResult
{
    private ByteReader _rest;
    private uint _left;
    private ReadOnlySpan<byte> _current;

    internal BatchResult(ReadOnlySpan<byte> body)
    {
        _rest = new ByteReader(body);
        if (!_rest.TryReadUInt32(out _left))
            throw CommandResult.InvalidResult();
        Count = _left;
    }

    public uint Count { get; }

    public readonly CommandResult First
    {
        get
        {
            var results = this;
            return results.MoveNext() ? results.Current : throw CommandResult.InvalidResult();
        }
    }

    public readonly CommandResult Current => new(_current);

    /// <summary>The encoded form of <see cref="Current"/>.</summary>
    public readonly ReadOnlySpan<byte> CurrentBytes => _current;

    public bool MoveNext()
    {
        if (_left == 0)
            return false;
        _left--;
        if (!_rest.TryReadUInt32(out var length) || length > int.MaxValue || !_rest.TryReadExactly((int)length, out _current))
            throw CommandResult.InvalidResult();
        return true;
    }
}
