using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Tenants;

/// <summary>The tokens that linearizable reads of the catalogue have found lately. All ports of a node share them. Thread-safe.</summary>
/// <remarks>
/// Invariant: a confirmation counts from the beginning of its read, so neither a late answer nor a pause of the process prolongs it
/// (<c>TokenConfirmationTests</c>).
/// </remarks>
internal sealed class TokenConfirmations(IOperationExecutor executor)
{
    /// <summary>The reason for a refusal or a disconnection. It must not suggest that the token is wrong.</summary>
    public const string Missing = "group 0 has not confirmed the access token lately";

    private const long Second = 1_000_000_000;

    /// <summary>Age from which a confirmation is renewed, nanoseconds.</summary>
    private const long RenewalAge = 5 * Second;

    // For each token, the time at which its latest successful read began.
    private readonly ConcurrentDictionary<TokenGrant, long> _askedAt = new();

    /// <summary>Called with a token that a linearizable read has not found.</summary>
    public event Action<TokenGrant>? Removed;

    public TimeSpan ElectionTimeout { get; set; }

    /// <summary>Monotonic time of the node, nanoseconds.</summary>
    public long Now => executor.Now;

    public IEnumerable<TokenGrant> Tokens => _askedAt.Select(static pair => pair.Key);

    /// <summary>
    /// Time for which a confirmation holds, nanoseconds. With the check that ends a stream, it stays below 30 s. It is longer only if it would
    /// not outlast a renewal and two rounds of an election, each of up to two election timeouts.
    /// </summary>
    private long Lifetime => Math.Max(28 * Second, RenewalAge + (3 * Second) + (4 * ElectionTimeout.Ticks * TimeSpan.NanosecondsPerTick));

    /// <summary>Records a linearizable read that began at <paramref name="askedAt"/> and has found a token.</summary>
    public void Add(TokenGrant grant, long askedAt) =>
        _askedAt.AddOrUpdate(grant, static (_, time) => time, static (_, known, time) => Math.Max(known, time), askedAt);

    /// <summary>Records a linearizable read that has not found a token.</summary>
    public void Remove(TokenGrant grant)
    {
        _askedAt.TryRemove(grant, out _);
        Removed?.Invoke(grant);
    }

    /// <summary>Returns the time at which a token's confirmation ends; the lowest one if it has none.</summary>
    public long EndOf(TokenGrant grant) => _askedAt.TryGetValue(grant, out var askedAt) ? askedAt + Lifetime : long.MinValue;

    public bool IsConfirmed(TokenGrant grant) => Now < EndOf(grant);

    public bool NeedsRenewal(TokenGrant grant) => !_askedAt.TryGetValue(grant, out var askedAt) || Now - askedAt >= RenewalAge;

    public void ForgetExpired()
    {
        foreach (var pair in _askedAt)
        {
            if (Now - pair.Value >= Lifetime)
                _askedAt.TryRemove(pair);
        }
    }
}
