using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// Connections and requests on this node that have shown a token. Ends them when their token expires or is removed, and when its
/// <see cref="TokenConfirmations">confirmation</see> cannot be renewed. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: no use outlives the confirmation of its token by more than one check, whatever the catalogue does (TokenConfirmationTests).
/// Invariant: an election ends no use (TokenConfirmationTests).
/// </remarks>
internal sealed partial class TokenUses : PeriodicCheck
{
    /// <inheritdoc cref="TokenConfirmations.Missing"/>
    public const string Unconfirmed = TokenConfirmations.Missing;

    private const int ConcurrentReads = 64;

    private readonly ConcurrentDictionary<Use, bool> _uses = new();
    private readonly TenantTokens? _stored;
    private readonly AdministratorToken? _configured;
    private readonly Func<ulong>? _catalogue;
    private int _begun;
    private Task _reading = Task.CompletedTask;
    private ulong? _checked;

    /// <param name="stored">The tokens of the catalogue; null if the port has none.</param>
    /// <param name="configured">The port's own tokens; null if it has none.</param>
    /// <param name="catalogue">Returns a number that changes with this node's replica of the catalogue; null to renew at each check.</param>
    /// <param name="logger">Gets defects, and the number of uses that have lost their confirmation.</param>
    public TokenUses(TenantTokens? stored, AdministratorToken? configured = null, Func<ulong>? catalogue = null, ILogger? logger = null)
        : base(TimeSpan.FromSeconds(1), logger ?? NullLogger.Instance)
    {
        (_stored, _configured, _catalogue) = (stored, configured, catalogue);
        Confirmations?.Removed += EndRemoved;
    }

    /// <summary>Number of connections and requests.</summary>
    public int Count => _uses.Count;

    /// <summary>Null if the port has no tokens of the catalogue.</summary>
    public TokenConfirmations? Confirmations => _stored?.Confirmations;

    /// <summary>Begins a use of a token that its sign-in has confirmed.</summary>
    /// <param name="grant">Rights of the token.</param>
    /// <param name="end">Ends the connection or request, from any thread.</param>
    /// <param name="endUnconfirmed">Replaces <paramref name="end"/> if the token may still be valid. For a port that names the reason.</param>
    /// <returns>The use. Dispose it when the connection or request ends, or shows another token.</returns>
    public Use Begin(TokenGrant grant, Action end, Action? endUnconfirmed = null)
    {
        var use = new Use(this, grant, end, endUnconfirmed ?? end);
        _uses[use] = true;
        return use;
    }

    /// <summary>Ends the uses of tokens that are not valid any more, and renews the confirmations of the others.</summary>
    public Task CheckAsync(CancellationToken cancellationToken)
    {
        EndLapsed();
        return RenewAsync(cancellationToken);
    }

    /// <summary>Like <see cref="CheckAsync"/>, without waiting for the catalogue. One thread at a time calls it, once a second.</summary>
    public void BeginCheck(CancellationToken cancellationToken)
    {
        if (_reading.IsCompleted)
            _reading = TryCheckAsync(CheckAsync, cancellationToken);
        else
            EndLapsed();
    }

    public override void Dispose()
    {
        Confirmations?.Removed -= EndRemoved;
        base.Dispose();
    }

    protected override Task CheckAllAsync(CancellationToken stopping)
    {
        _configured?.Refresh();
        BeginCheck(stopping);
        return Task.CompletedTask;
    }

    /// <summary>Ends the uses of tokens that have expired, are no longer in the node's settings, or have lost their confirmation.</summary>
    private void EndLapsed()
    {
        var unconfirmed = 0;
        foreach (var (use, _) in _uses)
        {
            if (use.IsStored ? _stored?.HasExpired(use.Grant) is true : _configured?.IsValid(use.Grant) is false)
            {
                use.End();
            }
            else if (!use.IsConfirmed)
            {
                use.EndUnconfirmed();
                unconfirmed++;
            }
        }

        if (unconfirmed > 0)
            LogUnconfirmed(Logger, unconfirmed);
        Confirmations?.ForgetExpired();
    }

    private void EndRemoved(TokenGrant grant)
    {
        foreach (var (use, _) in _uses)
        {
            if (use.Grant == grant)
                use.End();
        }
    }

    private async Task RenewAsync(CancellationToken cancellationToken)
    {
        if (_stored is not { } stored)
            return;
        // Read before the tokens, so that the next check finds a concurrent change.
        var version = _catalogue?.Invoke();
        var (hasChanged, isAnswered) = (version is null || version != _checked, true);
        var due = _uses.Keys.Where(static use => use.IsStored).Select(static use => use.Grant).Distinct()
            .Where(grant => hasChanged || stored.Confirmations.NeedsRenewal(grant));
        foreach (var grants in due.Chunk(ConcurrentReads))
        {
            var answers = await Task.WhenAll(grants.Select(grant => stored.TryCheckAsync(grant, cancellationToken))).ConfigureAwait(false);
            isAnswered &= !answers.Contains(false);
        }

        _checked = isAnswered ? version : null;
    }

    [LoggerMessage(54, LogLevel.Warning,
        "ended {count} connections and requests, because group 0 has not confirmed their access tokens lately; it had no leader, or this node "
        + "was cut off or paused")]
    private static partial void LogUnconfirmed(ILogger logger, int count);

    /// <summary>One connection or request.</summary>
    internal sealed class Use(TokenUses all, TokenGrant grant, Action end, Action endUnconfirmed) : IDisposable
    {
        private readonly int _number = Interlocked.Increment(ref all._begun);

        // A copy of the confirmation's end, so that a request needs no lookup.
        private long _confirmedUntil = long.MinValue;

        public TokenGrant Grant => grant;

        /// <summary>True for a token of the catalogue.</summary>
        public bool IsStored => grant is not { Key: null, Tenant: null };

        /// <summary>
        /// False if this node may have missed a removal. A connection asks before each request, because after a pause of the process, the
        /// requests in its socket can overtake the check that ends it.
        /// </summary>
        public bool IsConfirmed
        {
            get
            {
                if (!IsStored || all.Confirmations is not { } confirmations || confirmations.Now < Volatile.Read(ref _confirmedUntil))
                    return true;
                var until = confirmations.EndOf(grant);
                Volatile.Write(ref _confirmedUntil, until);
                return confirmations.Now < until;
            }
        }

        public void End() => End(end);

        public void EndUnconfirmed() => End(endUnconfirmed);

        /// <summary>Decides the order in which uses are checked, which must be the same in each run of a simulation.</summary>
        public override int GetHashCode() => _number;

        public void Dispose() => all._uses.TryRemove(this, out _);

        private void End(Action action)
        {
            if (!all._uses.TryRemove(this, out _))
                return;
            try
            {
                action();
            }
            catch (ObjectDisposedException)
            {
                // The request has ended meanwhile. An exception would stop the host.
            }
        }
    }
}
