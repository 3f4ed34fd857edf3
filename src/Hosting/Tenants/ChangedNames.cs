using RaftKv.Engine;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Tenants;

/// <summary>Names in the order of their latest changes. Each is listed once, so a slow reader takes no memory. Not thread-safe.</summary>
internal sealed class ChangedNames
{
    private readonly Dictionary<string, long> _positions = [];
    private readonly SortedSet<(long Position, string Name)> _order =
        new(Comparer<(long Position, string Name)>.Create(static (a, b) => a.Position.CompareTo(b.Position)));

    // Random, so that a position of another list is outside of this one.
    private long _last = Ambient.Random.NextInt64(1, long.MaxValue / 2);

    public void Add(string name)
    {
        Remove(name);
        _order.Add((_positions[name] = ++_last, name));
    }

    public void Remove(string name)
    {
        if (_positions.Remove(name, out var position))
            _order.Remove((position, name));
    }

    /// <summary>Returns the next page. A position that is not from this list stands for its beginning.</summary>
    public ChangedTenants ReadAfter(long position)
    {
        var page = _order.GetViewBetween((position > _last ? 0 : position + 1, ""), (long.MaxValue, "")).Take(ChangedTenants.MaxNames).ToList();
        return new(page.ConvertAll(static entry => entry.Name), page.Count == 0 ? _last : page[^1].Position, null);
    }
}
