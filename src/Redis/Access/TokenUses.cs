using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Redis.Access;

/// <summary>
/// Connections and requests on this node that have shown a token. Ends them when their token expires or is removed. Thread-safe.
/// </summary>
/// <param name="isValid">Returns whether a token that was valid still is.</param>
/// <param name="refresh">Called before each check.</param>
/// <param name="catalogue">Returns a number that changes with the catalogue. Without a change, only expiry is checked.</param>
internal sealed class TokenUses(
    Func<TokenGrant, CancellationToken, Task<bool>> isValid, Action? refresh = null, Func<ulong>? catalogue = null, ILogger? logger = null)
    : PeriodicCheck(TimeSpan.FromSeconds(1), logger ?? NullLogger.Instance)
{
    /// <summary>Number of checks after which all tokens are checked even if the catalogue seems unchanged.</summary>
    private const int FullCheckInterval = 10;

    private readonly ConcurrentDictionary<Use, bool> _uses = new();
    private ulong? _checked;
    private int _checks;

    /// <summary>Number of connections and requests.</summary>
    public int Count => _uses.Count;

    /// <summary>Begins a use.</summary>
    /// <param name="grant">Rights of the token.</param>
    /// <param name="end">Ends the connection or request, from any thread.</param>
    /// <returns>The use. Dispose it when the connection or request ends, or shows another token.</returns>
    public IDisposable Begin(TokenGrant grant, Action end)
    {
        var use = new Use(this, grant, end);
        _uses[use] = true;
        return use;
    }

    /// <summary>Ends the uses of tokens that are not valid any more.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        refresh?.Invoke();
        // Read before the tokens, so that the next check finds a concurrent change.
        var now = catalogue?.Invoke();
        var isUnchanged = now is not null && now == _checked && ++_checks % FullCheckInterval != 0;
        foreach (var uses in _uses.Keys.GroupBy(u => u.Grant))
        {
            if (isUnchanged && uses.Key is { Expires: 0, Tenant: not null })
                continue;
            if (await isValid(uses.Key, cancellationToken))
                continue;
            foreach (var use in uses)
                use.End();
        }

        _checked = now;
    }

    protected override Task CheckAllAsync(CancellationToken stopping) => CheckAsync(stopping);

    private sealed class Use(TokenUses all, TokenGrant grant, Action end) : IDisposable
    {
        public TokenGrant Grant => grant;

        public void End()
        {
            if (!all._uses.TryRemove(this, out _))
                return;
            try
            {
                end();
            }
            catch (ObjectDisposedException)
            {
                // The request has ended meanwhile. An exception would stop the host.
            }
        }

        public void Dispose() => all._uses.TryRemove(this, out _);
    }
}
