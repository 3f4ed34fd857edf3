using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// Connections and requests on this node that have shown a token. Ends them when their token expires or is removed. Thread-safe.
/// </summary>
/// <remarks>Invariant: a catalogue that does not answer ends no use, and delays no expiry (RuleTableTests).</remarks>
/// <param name="stored">The tokens of the catalogue; null if the port has none.</param>
/// <param name="configured">The port's own tokens; null if it has none.</param>
/// <param name="catalogue">Returns a number that changes with this node's replica of the catalogue; null to read all tokens at each check.</param>
/// <param name="logger">Gets defects.</param>
internal sealed class TokenUses(TenantTokens? stored, AdministratorToken? configured = null, Func<ulong>? catalogue = null, ILogger? logger = null)
    : PeriodicCheck(TimeSpan.FromSeconds(1), logger ?? NullLogger.Instance)
{
    /// <summary>Number of checks after which all tokens are checked even if the catalogue seems unchanged.</summary>
    private const int FullCheckInterval = 10;

    private const int ConcurrentReads = 64;

    private readonly ConcurrentDictionary<Use, bool> _uses = new();
    private int _begun;
    private Task _reading = Task.CompletedTask;
    private ulong? _checked;
    private int _checks;

    /// <summary>Number of connections and requests.</summary>
    public int Count => _uses.Count;

    public TimeSpan ElectionTimeout { get; init; }

    /// <summary>Time for which a linearizable read confirms a token, nanoseconds. It outlasts two checks and two rounds of an election.</summary>
    private long ConfirmedTime => 2_000_000_000 + Math.Max(2_000_000_000, 4 * ElectionTimeout.Ticks * TimeSpan.NanosecondsPerTick);

    private long Now => stored?.Now ?? 0;

    /// <summary>Begins a use.</summary>
    /// <param name="grant">Rights of the token.</param>
    /// <param name="end">Ends the connection or request, from any thread.</param>
    /// <param name="isConfirmed">False if only this node's replica was read. The use then shares the confirmation of its token's other uses.</param>
    /// <returns>The use. Dispose it when the connection or request ends, or shows another token.</returns>
    public Use Begin(TokenGrant grant, Action end, bool isConfirmed = true)
    {
        var use = new Use(this, grant, end) { ConfirmedUntil = isConfirmed ? Now + ConfirmedTime : FindConfirmation(grant) };
        _uses[use] = true;
        return use;
    }

    /// <summary>Asks the meta group's leader whether a token is still stored. A token of the node's settings needs no read.</summary>
    public async Task<Verdict> AskAsync(TokenGrant grant, CancellationToken cancellationToken)
    {
        var until = Now + ConfirmedTime;
        try
        {
            return new(!IsOfCatalogue(grant) || await stored!.IsStoredAsync(grant, cancellationToken).ConfigureAwait(false), until);
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException)
        {
            return default;
        }
    }

    /// <summary>Ends the uses of tokens that are not valid any more.</summary>
    public Task CheckAsync(CancellationToken cancellationToken)
    {
        EndLapsed();
        return EndRevokedAsync(cancellationToken);
    }

    /// <summary>Like <see cref="CheckAsync"/>, without waiting for the catalogue. One thread at a time calls it, once a second.</summary>
    public void BeginCheck(CancellationToken cancellationToken)
    {
        if (_reading.IsCompleted)
            _reading = TryCheckAsync(CheckAsync, cancellationToken);
        else
            EndLapsed();
    }

    protected override Task CheckAllAsync(CancellationToken stopping)
    {
        configured?.Refresh();
        BeginCheck(stopping);
        return Task.CompletedTask;
    }

    private static bool IsOfCatalogue(TokenGrant grant) => grant is not { Key: null, Tenant: null };

    private long FindConfirmation(TokenGrant grant) => _uses.Where(u => u.Key.Grant == grant).Max(static u => (long?)u.Key.ConfirmedUntil) ?? Now;

    /// <summary>Ends the uses of tokens that have expired, or that are no longer in the node's settings.</summary>
    private void EndLapsed()
    {
        foreach (var (use, _) in _uses)
        {
            if (use.IsStored ? stored?.HasExpired(use.Grant) is true : configured?.IsValid(use.Grant) is false)
                use.End();
        }
    }

    private async Task EndRevokedAsync(CancellationToken cancellationToken)
    {
        // Read before the tokens, so that the next check finds a concurrent change.
        var version = catalogue?.Invoke();
        if (stored is null || (version is not null && version == _checked && ++_checks % FullCheckInterval != 0))
            return;
        var isAnswered = true;
        foreach (var tokens in _uses.Keys.Where(static u => u.IsStored).GroupBy(static u => u.Grant).Chunk(ConcurrentReads))
            await Task.WhenAll(tokens.Select(ConfirmAsync)).ConfigureAwait(false);
        _checked = isAnswered ? version : null;

        async Task ConfirmAsync(IGrouping<TokenGrant, Use> uses)
        {
            var verdict = await AskAsync(uses.Key, cancellationToken).ConfigureAwait(false);
            if (verdict.IsValid is null)
                isAnswered = false;
            foreach (var use in uses)
                use.Apply(verdict);
        }
    }

    /// <summary>The result of a linearizable read of a token.</summary>
    /// <param name="IsValid">Null if the meta group did not answer.</param>
    /// <param name="Until">The node's time at which the confirmation of a valid token ends.</param>
    internal readonly record struct Verdict(bool? IsValid, long Until);

    /// <summary>One connection or request.</summary>
    internal sealed class Use(TokenUses all, TokenGrant grant, Action end) : IDisposable
    {
        private readonly int _number = Interlocked.Increment(ref all._begun);

        public TokenGrant Grant => grant;

        /// <summary>True for a token of the catalogue.</summary>
        public bool IsStored => IsOfCatalogue(grant);

        public long ConfirmedUntil { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        /// <summary>False if this node may have missed a revocation. The client must then get no stale reads.</summary>
        public bool IsConfirmed => !IsStored || all.Now < ConfirmedUntil;

        public void Apply(Verdict verdict)
        {
            if (verdict.IsValid is true)
                ConfirmedUntil = Math.Max(ConfirmedUntil, verdict.Until);
            else if (verdict.IsValid is false)
                End();
        }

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

        /// <summary>Decides the order in which uses are checked, which must be the same in each run of a simulation.</summary>
        public override int GetHashCode() => _number;

        public void Dispose() => all._uses.TryRemove(this, out _);
    }
}
