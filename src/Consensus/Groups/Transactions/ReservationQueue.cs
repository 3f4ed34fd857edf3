using RaftKv.Engine.State.Commands.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>The reservations of one partition. Its limits bound the comparisons that a tenant can cause.</summary>
/// <remarks>Invariant: no reservation passes the oldest waiting one if they conflict (<c>KeyReservationTests</c>).</remarks>
internal sealed class ReservationQueue
{
    private const int MaxGranted = 64, MaxWaiting = 900;

    /// <summary>Number of the oldest waiting reservations that a later one is compared with.</summary>
    private const int MaxCompared = 16;

    // The oldest transaction comes first.
    private readonly List<Reservation> _waiting = [];
    private bool _hasChanged;

    public List<Reservation> Granted { get; } = [];

    public IEnumerable<Reservation> All => Granted.Concat(_waiting);

    public bool IsEmpty => Granted.Count + _waiting.Count == 0;

    /// <summary>Adds a reservation. A full queue refuses its youngest one.</summary>
    public void Add(Reservation reservation, long now)
    {
        _hasChanged = true;
        _waiting.Insert(_waiting.FindLastIndex(other => other.BeganAt <= reservation.BeganAt) + 1, reservation);
        if (_waiting.Count > MaxWaiting)
        {
            _waiting[^1].End(ReservationAnswer.Refused, now);
            _waiting.RemoveAt(_waiting.Count - 1);
        }
    }

    /// <summary>Removes the matching reservations. Returns true if one of them was granted.</summary>
    public bool Remove(Predicate<Reservation> matches, ReservationAnswer answer, long now)
    {
        var (waiting, granted) = (_waiting.RemoveAll(TryEnd), Granted.RemoveAll(TryEnd));
        _hasChanged |= waiting + granted > 0;
        return granted > 0;

        bool TryEnd(Reservation reservation)
        {
            if (!matches(reservation))
                return false;
            reservation.End(answer, now);
            return true;
        }
    }

    /// <summary>Grants each reservation that conflicts with neither a granted nor an older one.</summary>
    public void GrantNext(long now, ulong lastIndex)
    {
        if (!_hasChanged)
            return;
        var ids = Granted.Select(static granted => granted.Id).ToHashSet();
        for (var i = 0; i < _waiting.Count && Granted.Count < MaxGranted; i++)
        {
            var next = _waiting[i];
            // The latest grant is the likely successor of the reservation that has ended.
            if (next.AwaitedId is not { } awaited || !ids.Contains(awaited))
                next.AwaitedId = Granted.FindLast(next.ConflictsWith)?.Id;
            if (next.AwaitedId is not null || _waiting.FindIndex(0, Math.Min(i, MaxCompared), next.ConflictsWith) >= 0)
                continue;
            _waiting.RemoveAt(i--);
            next.Grant(now, lastIndex);
            Granted.Add(next);
        }

        _hasChanged = false;
    }
}
