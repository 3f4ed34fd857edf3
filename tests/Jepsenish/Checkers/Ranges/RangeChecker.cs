using System.Numerics;

namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

/// <summary>
/// Checks that transactions on ranges are strictly serializable. Counts and absent keys do not name their writers, so the dependencies are
/// unknown, and the checker searches for a serial order. At each answer, it keeps all states that the history so far allows.
/// </summary>
/// <remarks>Invariant: the verdict is that of a search through all orders (<c>RangeCheckerTests</c>).</remarks>
internal sealed class RangeChecker
{
    /// <summary>The rule of a finding if the search is too long.</summary>
    public const string Undecided = "undecided";

    private readonly SearchBudget _budget = new(5_000_000, CancellationToken.None);

    // Transactions without an answer so far. Each has one bit in the sets of a candidate.
    private readonly List<(RangeTransaction Transaction, BigInteger Bit)> _open = [];
    private BigInteger _unknown;
    private List<Candidate> _candidates;

    private RangeChecker(int slots) => _candidates = [new(new Slot[slots], 0)];

    /// <summary>Returns null if a serial order explains the history, which begins with empty slots.</summary>
    public static Finding? Check(IReadOnlyList<RangeTransaction> history, int slots)
    {
        var checker = new RangeChecker(slots);
        var calls = new Queue<RangeTransaction>(history.OrderBy(t => t.Invoked));
        foreach (var answered in history.Where(t => t.Completed is not null).OrderBy(t => t.Completed))
        {
            while (calls.TryPeek(out var next) && next.Invoked < answered.Completed)
                checker.Open(calls.Dequeue());
            if (checker.TryComplete(answered))
                continue;
            if (checker._budget.IsExhausted)
                return new(Undecided, $"{checker._open.Count} transactions are open at event {answered.Completed}");
            var concurrent = history.Where(t => t != answered && t.Invoked < answered.Completed && !(t.Completed < answered.Invoked));
            return new("not serializable", $"no order explains\n  {answered}\npossible states before its answer:\n  "
                + $"{string.Join("\n  ", checker._candidates.Take(4))}\nconcurrent:\n  {string.Join("\n  ", concurrent.TakeLast(20))}");
        }

        return null;
    }

    /// <summary>Returns the states after a transaction. A value expires before it only if the reads need that, since it still can later.</summary>
    private static IEnumerable<Slot[]> Apply(RangeTransaction transaction, Slot[] before)
    {
        var expiring = Enumerable.Range(0, before.Length).Where(slot => before[slot].CanExpire).ToList();
        var sufficient = new List<int>();
        for (var expired = 0; expired < 1 << expiring.Count; expired++)
        {
            if (sufficient.Exists(fewer => (fewer & expired) == fewer))
                continue;
            Slot[] state = [.. before];
            for (var i = 0; i < expiring.Count; i++)
            {
                if ((expired & (1 << i)) != 0)
                    state[expiring[i]] = default;
            }

            if (!transaction.Steps.All(step => step.TryApply(state)))
                continue;
            sufficient.Add(expired);
            yield return state;
        }
    }

    private void Open(RangeTransaction transaction)
    {
        var bit = BigInteger.One;
        while (_open.Exists(open => open.Bit == bit))
            bit <<= 1;
        _open.Add((transaction, bit));
        if (transaction.Completed is null)
            _unknown |= bit;
    }

    /// <summary>Extends each candidate by open transactions until it has the answered one. Returns false if no candidate remains.</summary>
    private bool TryComplete(RangeTransaction answered)
    {
        var index = _open.FindIndex(open => ReferenceEquals(open.Transaction, answered));
        var answeredBit = _open[index].Bit;
        var (waiting, complete) = (new Queue<Candidate>(_candidates), new List<Candidate>());
        var seen = new Dictionary<Candidate, List<BigInteger>>();
        while (waiting.TryDequeue(out var candidate))
        {
            if (_budget.IsExhausted)
                return false;
            candidate = PlaceReaders(candidate);
            if (!IsNew(candidate, seen))
                continue;
            if (candidate.Has(answeredBit))
            {
                complete.Add(candidate with { Placed = candidate.Placed ^ answeredBit });
                continue;
            }

            foreach (var (transaction, bit) in _open.Where(open => !candidate.Has(open.Bit)))
            {
                _budget.Spend();
                foreach (var state in Apply(transaction, candidate.State))
                    waiting.Enqueue(new(state, candidate.Placed | bit));
            }
        }

        if (complete.Count == 0)
            return false;
        _open.RemoveAt(index);
        _candidates = [.. complete.OrderBy(c => BigInteger.PopCount(c.Placed & _unknown))];
        return true;
    }

    /// <summary>Places the read-only transactions that fit the state. No later place would allow more.</summary>
    private Candidate PlaceReaders(Candidate candidate)
    {
        var placed = candidate.Placed;
        foreach (var (transaction, bit) in _open)
        {
            if (!transaction.HasWrites && !candidate.Has(bit) && transaction.Steps.All(step => step.TryApply(candidate.State)))
                placed |= bit;
        }

        return candidate with { Placed = placed };
    }

    /// <summary>Returns false if the same point was reached with a subset of the candidate's unknown transactions.</summary>
    private bool IsNew(Candidate candidate, Dictionary<Candidate, List<BigInteger>> seen)
    {
        var used = candidate.Placed & _unknown;
        var point = candidate with { Placed = candidate.Placed ^ used };
        if (!seen.TryGetValue(point, out var earlier))
            seen.Add(point, earlier = []);
        if (earlier.Exists(fewer => (fewer & used) == fewer))
            return false;
        earlier.Add(used);
        return true;
    }

    /// <summary>The state after a serial order of all answered transactions and of the open ones in <paramref name="Placed"/>.</summary>
    private readonly record struct Candidate(Slot[] State, BigInteger Placed)
    {
        public bool Has(BigInteger bit) => !(Placed & bit).IsZero;

        public bool Equals(Candidate other) => Placed == other.Placed && State.AsSpan().SequenceEqual(other.State);

        public override int GetHashCode() => State.Aggregate(Placed.GetHashCode(), (hash, slot) => HashCode.Combine(hash, slot.Value));

        public override string ToString() => string.Join(' ', State.Index().Where(s => s.Item.Value > 0).Select(s => $"{s.Index}={s.Item}"));
    }
}
