using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// Elects a leader among processes: <c>await using var leadership = await new Election(tenant,
/// "reports").CampaignAsync("http://10.0.0.1");</c> Thread-safe.
/// </summary>
/// <remarks>
/// An election is a lock, and a key with the value that the leader publishes. The key is removed when the leadership
/// ends.
/// </remarks>
public sealed class Election
{
    /// <summary>Minimum time between two reads in <see cref="ObserveAsync"/>, so that frequent changes do not use up a quota.</summary>
    private static readonly TimeSpan ReadInterval = TimeSpan.FromMilliseconds(200);

    private readonly TenantClient _client;

    /// <summary>Creates an election. The constructor sends no request.</summary>
    /// <param name="tenant">Tenant that stores the lock and the key.</param>
    /// <param name="name">Name of the election and of its lock.</param>
    /// <exception cref="ArgumentException">The name is empty, or has a closing brace and no {tag}.</exception>
    public Election(Tenant tenant, string name)
    {
        ArgumentNullException.ThrowIfNull(tenant);
        var key = StrictText.Encode(name, nameof(name));
        if (key.Length == 0)
            throw new ArgumentException("The name of an election is empty; it has at least 1 character.", nameof(name));
        if (!KeyPartitioner.HasTag(key) && name.Contains('}', StringComparison.Ordinal))
            throw new ArgumentException($"'{name}' has a closing brace: give it a whole {{tag}}, or none.", nameof(name));
        _client = tenant.Client;
        Name = name;
        // The common tag keeps lock and key in one partition.
        LeaderKey = KeyPartitioner.HasTag(key) ? $"{name}/leader" : $"{{{name}}}/leader";
    }

    /// <summary>Name of the election.</summary>
    public string Name { get; }

    /// <summary>Key with the value that the leader publishes, for clients in other languages.</summary>
    public string LeaderKey { get; }

    /// <summary>Waits for the leadership. Candidates become leader in the order of their calls.</summary>
    /// <param name="value">Value that the leader publishes, such as its address.</param>
    /// <param name="options">Time to live of the leadership, and the time to wait for it.
    /// <see cref="LockOptions.IsShared"/> and <see cref="LockOptions.Permits"/> are not allowed, because an election has
    /// one leader.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="TimeoutException">Another process led during the whole time.</exception>
    /// <exception cref="ArgumentException">The options allow several holders.</exception>
    public async Task<Leadership> CampaignAsync(string value, LockOptions options = default, CancellationToken cancellationToken = default)
    {
        if (options.IsShared || options.Permits != 0)
            throw new ArgumentException(
                $"{(options.IsShared ? "IsShared is true" : $"Permits is {options.Permits}")}, but an election has one leader: "
                + "it allows only IsShared = false and Permits = 0.",
                nameof(options));
        var client = _client.Pin();
        while (true)
        {
            var held = await client.LockAsync(Name, options, cancellationToken).ConfigureAwait(false);
            try
            {
                var leadership = new Leadership(client, LeaderKey, held);
                if (options.IsBeyondQuota)
                    await client.PutBeyondQuotaAsync(LeaderKey, value, new() { Lock = held, Lease = held }, cancellationToken).ConfigureAwait(false);
                else
                    await leadership.ProclaimAsync(value, cancellationToken).ConfigureAwait(false);
                return leadership;
            }
            catch (StaleFencingTokenException)
            {
                // This process paused, and another one has become the leader.
                await held.DisposeAsync().ConfigureAwait(false);
            }
            catch
            {
                await held.DisposeAsync().ConfigureAwait(false);
                throw;
            }
        }
    }

    /// <summary>Returns the value that the leader publishes; null if there is no leader.</summary>
    public ValueTask<Proclamation?> GetLeaderAsync(CancellationToken cancellationToken = default) => ReadLeaderAsync(_client, cancellationToken);

    /// <summary>
    /// Returns the leader's value, and each later change within about 200 ms; null while there is no leader. Values that
    /// last for a shorter time can be missing.
    /// </summary>
    public IAsyncEnumerable<Proclamation?> ObserveAsync(CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<Proclamation?>(ObserveEachAsync(cancellationToken));

    private async ValueTask<Proclamation?> ReadLeaderAsync(TenantClient client, CancellationToken cancellationToken) =>
        await client.GetAsync(Encoding.UTF8.GetBytes(LeaderKey), cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry
            ? new Proclamation(entry.Text, entry.Revision)
            : null;

    private async IAsyncEnumerable<Proclamation?> ObserveEachAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var client = _client.Pin();
        var signal = new KeySignal(client, Encoding.UTF8.GetBytes(LeaderKey), cancellationToken);
        await using var disposal = signal.ConfigureAwait(false);
        for (var (isFirst, last) = (true, default(Proclamation)); ; isFirst = false)
        {
            var now = await ReadLeaderAsync(client, cancellationToken).ConfigureAwait(false);
            if (isFirst || now != last)
                yield return now;
            last = now;
            await _client.Clock.DelayAsync(ReadInterval, cancellationToken).ConfigureAwait(false);
            try
            {
                await signal.WaitAsync(now?.Revision ?? 0).ConfigureAwait(false);
            }
            catch (UnavailableException)
            {
                // A watch ends when a restore replaces its tenant. The next read shows whether the cluster answers.
            }
        }
    }
}

/// <summary>A value that a leader has published.</summary>
/// <param name="Value">The value.</param>
/// <param name="Revision">Revision of the value. It is greater than that of all earlier values of the election.</param>
public sealed record Proclamation(string Value, ulong Revision);
