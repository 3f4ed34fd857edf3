using Microsoft.AspNetCore.Identity;
using RaftKv.Engine;

namespace RaftKv.Identity;

/// <summary>Counts the failed logins of a user until its record changes. A quota or a validator can refuse the update that stores them.</summary>
/// <remarks>Invariant: passwords cannot be guessed without end while a user's record cannot be written (<c>IdentityLimitTests</c>).</remarks>
internal sealed class UnstoredFailures
{
    private const int MinSweepAt = 1024;

    private readonly Lock _gate = new();
    private readonly Dictionary<(string? Customer, string Id), Failures> _users = [];
    private int _sweepAt = MinSweepAt;

    /// <summary>Call it before the failure is added to the user. The count ends one lockout's time after its last failure.</summary>
    public void Add(string? customer, IdentityUser user, LockoutOptions options)
    {
        var now = Ambient.Time.GetUtcNow();
        var until = options.DefaultLockoutTimeSpan < DateTimeOffset.MaxValue - now ? now + options.DefaultLockoutTimeSpan : DateTimeOffset.MaxValue;
        lock (_gate)
        {
            var count = Find(customer, user) is { } known && known.Until > now ? known.Count : user.AccessFailedCount;
            _users[(customer, user.Id)] = new(user.ConcurrencyStamp, count + 1, until);
            if (_users.Count < _sweepAt)
                return;
            foreach (var (key, _) in _users.Where(each => each.Value.Until <= now))
                _users.Remove(key);
            _sweepAt = Math.Max(MinSweepAt, 2 * _users.Count);
        }
    }

    /// <summary>Returns the end of the lockout that the failures have caused; null for none.</summary>
    public DateTimeOffset? FindLockoutEnd(string? customer, IdentityUser user, LockoutOptions options)
    {
        lock (_gate)
            return Find(customer, user) is { } known && known.Count >= options.MaxFailedAccessAttempts ? known.Until : null;
    }

    private Failures? Find(string? customer, IdentityUser user) =>
        _users.GetValueOrDefault((customer, user.Id)) is { } known && known.Stamp == user.ConcurrencyStamp ? known : null;

    /// <summary>The stored and the unstored failures of the record with a concurrency stamp.</summary>
    private sealed record Failures(string? Stamp, int Count, DateTimeOffset Until);
}
