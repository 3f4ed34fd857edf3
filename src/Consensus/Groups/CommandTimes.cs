using System.Numerics;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Groups;

/// <summary>Predicts the time of a tenant's next command from its last ones of the same kind. Used by the shard's thread only.</summary>
internal sealed class CommandTimes
{
    /// <summary>Number of quick commands after which a slow one counts as an exception.</summary>
    private const int QuickRun = 16;

    // For each kind, the binary logarithm of the expected nanoseconds.
    private readonly byte[] _exponents = new byte[byte.MaxValue + 1];
    private long _quickInARow = QuickRun;

    /// <summary>True if none of the last commands was slow.</summary>
    public bool IsUsuallyQuick => _quickInARow >= QuickRun;

    /// <summary>Returns the expected nanoseconds, rounded down to a power of two.</summary>
    public long Expect(CommandKind kind) => 1L << _exponents[(byte)kind];

    /// <summary>A longer command raises the expectation at once. Each shorter one halves it.</summary>
    public void Record(CommandKind kind, long nanoseconds) =>
        _exponents[(byte)kind] = (byte)Math.Max(BitOperations.Log2((ulong)nanoseconds), _exponents[(byte)kind] - 1);

    public void Count(bool isSlow) => _quickInARow = isSlow ? 0 : _quickInARow + 1;
}
