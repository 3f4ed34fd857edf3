namespace RaftKv.Engine.Budgets;

/// <summary>
/// An amount that several owners share. An owner may have at most as much as remains free: a single owner gets half, the next one a quarter,
/// and so on. An owner without anything gets its first request, however large. Thread-safe.
/// </summary>
public sealed class FairAllowance<TOwner>(long limit)
    where TOwner : notnull
{
    private readonly Lock _gate = new();
    private readonly Dictionary<TOwner, long> _owned = [];
    private long _used;

    public long Used => Volatile.Read(ref _used);

    public bool HasRoom(TOwner owner, long amount)
    {
        lock (_gate)
            return !_owned.TryGetValue(owner, out var owned) || owned + amount <= limit - _used - amount;
    }

    /// <summary>Takes an amount, also beyond the limit. A negative amount is given back.</summary>
    public void Add(TOwner owner, long amount)
    {
        lock (_gate)
        {
            _used += amount;
            var owned = _owned.GetValueOrDefault(owner) + amount;
            if (owned == 0)
                _owned.Remove(owner);
            else
                _owned[owner] = owned;
        }
    }
}
