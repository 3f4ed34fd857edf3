namespace RaftKv.Hosting.Remote;

/// <summary>
/// Limits the bytes that a queue has under way, in both directions. Nothing can overtake them on the connection, so the window shrinks when answers
/// become slow, as in TCP Vegas. Not thread-safe.
/// </summary>
/// <remarks>Invariant: a backlog fills its connection for little more than <see cref="TargetDelay"/> (<c>SendWindowTests</c>).</remarks>
/// <param name="overhead">Bytes that each request counts beside its command and its expected result.</param>
internal sealed class SendWindow(int overhead)
{
    /// <summary>Nanoseconds by which an answer may be slower than the quickest one.</summary>
    public const long TargetDelay = 100_000_000;

    private const long Smallest = 256 << 10, Largest = 6 << 20;

    private long _size = Smallest, _commandBytes, _expectedResult, _quickest = long.MaxValue;

    /// <summary>Number of requests under way.</summary>
    public int Count { get; private set; }

    /// <summary>Two requests of any length fit, so that one travels while the node works on the other.</summary>
    public bool HasRoom => Count < 2 || Load < _size;

    public bool IsLight => Load < Smallest;

    private long Load => _commandBytes + (Count * (overhead + _expectedResult));

    public void Add(int commandBytes)
    {
        Count++;
        _commandBytes += commandBytes;
    }

    public void Remove(int commandBytes)
    {
        Count--;
        _commandBytes -= commandBytes;
    }

    /// <summary>Call it before <see cref="Remove"/>. A round of quick answers doubles a full window, and a round of slow ones halves it.</summary>
    public void OnAnswer(int commandBytes, int resultBytes, long nanoseconds)
    {
        _quickest = Math.Min(_quickest, nanoseconds);
        _expectedResult = Math.Max(resultBytes, _expectedResult * 7 / 8);
        var cost = (long)overhead + commandBytes + resultBytes;
        if (nanoseconds - _quickest > TargetDelay)
            _size = Math.Max(_size - (cost / 2), Smallest);
        else if (2 * Load >= _size)
            _size = Math.Min(_size + cost, Largest);
    }
}
