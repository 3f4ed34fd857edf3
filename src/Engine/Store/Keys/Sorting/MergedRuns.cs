using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Reads sorted runs as one. Of equal keys, only that of the last run counts, and it is skipped if its entry is a removal.
/// </summary>
/// <remarks>
/// The runs compete in a tree of losers with offset-value codes, so most comparisons read no key, however long the common prefixes are.
/// A code describes a key relative to a smaller one: the length of their common prefix, and the next byte. After "apple", the code of "apply"
/// is (4, y) and that of "apron" is (2, r). The longer prefix wins, then the lower byte.
/// Invariant: the code of a loser is relative to the key that won against it. So all codes on the winner's path are relative to the winner,
/// like the next key of its run (RecoveredRecordsTests).
/// </remarks>
internal sealed class MergedRuns
{
    // A candidate is one number, and the greater one wins: shared length, 255 minus the next byte (9 bits), number of the run (32 bits).
    private const int ByteShift = 32;
    private const int SharedShift = 41;

    /// <summary>Stands for the next byte if both keys are equal.</summary>
    private const long Duplicate = 256L << ByteShift;

    private const long Ended = -1;

    private readonly SortedRun[] _runs;
    private readonly Func<ReadOnlySpan<byte>, long, bool>? _isLive;

    // Node n has the children 2n and 2n + 1. Run r is node r + the number of runs.
    private readonly long[] _losers;
    private long _winner;
    private bool _isWinnerRead;

    /// <param name="runs">The oldest run first. No key is empty.</param>
    /// <param name="isLive">See <see cref="KeySorter.IsLive"/>.</param>
    public MergedRuns(SortedRun[] runs, Func<ReadOnlySpan<byte>, long, bool>? isLive)
    {
        _isLive = isLive;
        _runs = runs;
        _losers = new long[runs.Length];
        _winner = runs.Length == 0 ? Ended : FindWinner(1);
    }

    public ReadOnlySpan<byte> Key => _runs[(int)_winner].Key;

    public IndexEntry Entry => _runs[(int)_winner].Entry;

    /// <inheritdoc cref="SortedRun.Shared"/>
    public int Shared { get; private set; }

    /// <summary>Moves to the next key. False if there is none.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool MoveNext()
    {
        Shared = int.MaxValue;
        do
        {
            if (_isWinnerRead)
            {
                var run = (int)_winner;
                var candidate = ReadNext(run);
                var losers = _losers;
                for (var node = (run + losers.Length) >> 1; node > 0; node >>= 1)
                    candidate = Compete(candidate, ref losers[node]);
                _winner = candidate;
            }

            _isWinnerRead = _winner != Ended;
            if (!_isWinnerRead)
                return false;
            Shared = Math.Min(Shared, (int)(_winner >> SharedShift));
        }
        while ((_winner & Duplicate) != 0 || Entry.ValueLength == KeySorter.Removed || _isLive?.Invoke(Key, Entry.Address) is false);
        return true;
    }

    private long FindWinner(int node)
    {
        if (node >= _runs.Length)
            return ReadNext(node - _runs.Length);
        _losers[node] = FindWinner(2 * node);
        return Compete(FindWinner((2 * node) + 1), ref _losers[node]);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private long ReadNext(int number)
    {
        var run = _runs[number];
        return run.MoveNext() ? CandidateOf(number, run.Key, run.Shared) : Ended;
    }

    /// <summary>Returns the winner, and leaves the loser in the node.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private long Compete(long candidate, ref long node)
    {
        if ((candidate ^ node) >> ByteShift == 0 && candidate != Ended)
            return CompareKeys(candidate, ref node);
        return KeepLower(candidate, ref node);
    }

    /// <summary>Decides between equal codes. The winner keeps its code.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private long CompareKeys(long candidate, ref long node)
    {
        var one = _runs[(int)candidate].Key;
        var other = _runs[(int)node].Key;
        var shared = (int)(candidate >> SharedShift);
        while (shared < one.Length && shared < other.Length && one[shared] == other[shared])
            shared++;
        node = CandidateOf((int)node, other, shared);
        var winner = KeepLower(CandidateOf((int)candidate, one, shared), ref node);
        return (candidate & (-1L << ByteShift)) | (uint)winner;
    }

    /// <summary>Returns the greater number, and leaves the lower one in the node. Has no branch, because the outcome cannot be predicted.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static long KeepLower(long candidate, ref long node)
    {
        var swap = (candidate ^ node) & ((candidate - node) >> 63);
        node ^= swap;
        return candidate ^ swap;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static long CandidateOf(int run, ReadOnlySpan<byte> key, int shared) =>
        ((long)shared << SharedShift) | (shared == key.Length ? Duplicate : (255L - key[shared]) << ByteShift) | (uint)run;
}
