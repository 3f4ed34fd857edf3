using Microsoft.AspNetCore.Identity;
using RaftKv.Engine;

namespace RaftKv.Identity;

/// <summary>Counts the failed logins that this instance has not stored, for example because a quota or a validator has refused the update.</summary>
/// <remarks>Invariant: passwords cannot be guessed without end while a user's record cannot be written (<c>IdentityLimitTests</c>).</remarks>
internal sealed class UnstoredFailures
{
    private const int MinSweepAt = 1024;

    private readonly Lock _gate = new();
    private readonly Dictionary<(string? Customer, string Id), (int Count, DateTimeOffset Until)> _users = [];
    private int _sweepAt = MinSweepAt;

    /// <summary>Counts a failure before its update is tried. The count ends one lockout's time after its last failure.</summary>
    public void Add(string? customer, string id, LockoutOptions options)
    {
        var now = Ambient.Time.GetUtcNow();
        var until = options.DefaultLockoutTimeSpan < DateTimeOffset.MaxValue - now ? now + options.DefaultLockoutTimeSpan : DateTimeOffset.MaxValue;
        lock (_gate)
        {
            var known = _users.GetValueOrDefault((customer, id));
            _users[(customer, id)] = (known.Until > now ? known.Count + 1 : 1, until);
            if (_users.Count < _sweepAt)
                return;
            foreach (var (user, _) in _users.Where(each => each.Value.Until <= now))
                _users.Remove(user);
            _sweepAt = Math.Max(MinSweepAt, 2 * _users.Count);
        }
    }

    /// <summary>Forgets the failures of a user whose record was written.</summary>
    public void Remove(string? customer, string id)
    {
        lock (_gate)
            _users.Remove((customer, id));
    }

    /// <summary>Returns the end of the lockout that the failures have caused; null for none.</summary>
    public DateTimeOffset? FindLockoutEnd(string? customer, string id, LockoutOptions options)
    {
        lock (_gate)
            return _users.TryGetValue((customer, id), out var known) && known.Count >= options.MaxFailedAccessAttempts ? known.Until : null;
    }
}
