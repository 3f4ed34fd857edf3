namespace RaftKv.Engine.Budgets;

/// <summary>
/// An amount that several owners share. An owner may have at most a multiple of the amount that remains free. With a ratio of 2, a single owner
/// gets two thirds, and the next one two thirds of the rest. An owner without anything gets its first request, however large. Thread-safe.
/// </summary>
public sealed class FairAllowance<TOwner>(int ratio)
    where TOwner : notnull
{
    private readonly Lock _gate = new();
    private readonly Dictionary<TOwner, long> _owned = [];
    private long _used;

    public long Used => Volatile.Read(ref _used);

    public bool HasRoom(TOwner owner, long amount, long limit) => FindNeeded(owner, amount) is not { } needed || needed <= limit - Used;

    /// <summary>Returns the amount that must be free for a request; null for the owner's first one.</summary>
    public long? FindNeeded(TOwner owner, long amount)
    {
        lock (_gate)
            return _owned.TryGetValue(owner, out var owned) ? amount + ((owned + amount + ratio - 1) / ratio) : null;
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
