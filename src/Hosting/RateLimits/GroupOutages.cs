using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.RateLimits;

/// <summary>The groups for which the rate limiters of a tenant do not wait, because a request has timed out. Thread-safe.</summary>
/// <remarks>Invariant: during an outage a group gets one probe at a time, and no call waits for it (<c>RateLimiterTests</c>).</remarks>
internal sealed class GroupOutages(TenantClient client)
{
    /// <summary>Number of probes without a call, after which an outage is forgotten. A tenant that is no longer used must not probe on.</summary>
    private const int MaxIdleProbes = 10;

    private static readonly ConditionalWeakTable<TenantClient, GroupOutages> OfClients = [];

    private readonly ConcurrentDictionary<uint, Outage> _outages = new();

    /// <summary>Maximum time for which a rate limiter waits for the cluster, because a request of the application waits too.</summary>
    public TimeSpan Timeout => TimeSpan.FromTicks(Math.Min(client.Timeout.Ticks, TimeSpan.TicksPerSecond));

    /// <summary>Milliseconds on the clock of timeouts. A test that advances its time does not change them, so that is no outage.</summary>
    public long Milliseconds => client.Executor.Now / 1_000_000;

    /// <summary>Returns the object that all limiters of a client share, because a partitioned limiter creates one for each user.</summary>
    public static GroupOutages Of(TenantClient client) => OfClients.GetValue(client, static client => new GroupOutages(client));

    /// <summary>Returns the reason why a call must not wait for a group; null if it may.</summary>
    public string? FindReason(uint group)
    {
        if (!_outages.TryGetValue(group, out var outage))
            return null;
        outage.IdleProbes = 0;
        return outage.Reason;
    }

    /// <summary>Begins an outage if a failed request has waited long. The outage ends with the first probe that does not.</summary>
    /// <param name="group">Group of the request.</param>
    /// <param name="sentAt"><see cref="Milliseconds"/> at the start of the request.</param>
    /// <param name="reason">Message of the failure.</param>
    /// <param name="probe">Sends a request that changes nothing.</param>
    public void NoteFailure(uint group, long sentAt, string reason, Func<ValueTask<(int, long)>> probe)
    {
        if (HasWaitedLong(sentAt) && new Outage($"An earlier request got no answer. {reason}") is var outage && _outages.TryAdd(group, outage))
            _ = ProbeAsync(group, outage, probe);
    }

    // Half of the timeout, so that the rounding of clocks and timers does not matter.
    private bool HasWaitedLong(long sentAt) => Milliseconds - sentAt > Timeout.TotalMilliseconds / 2;

    private async Task ProbeAsync(uint group, Outage outage, Func<ValueTask<(int, long)>> probe)
    {
        while (outage.IdleProbes++ < MaxIdleProbes)
        {
            var sentAt = Milliseconds;
            try
            {
                await probe().ConfigureAwait(false);
                break;
            }
            catch (Exception e)
            {
                // The next call gets any other error from its own request.
                if (!e.IsOutage() || !HasWaitedLong(sentAt))
                    break;
            }
        }

        _outages.TryRemove(group, out _);
    }

    private sealed class Outage(string reason)
    {
        public string Reason => reason;

        /// <summary>Probes since the last call. Not exact, because threads change it without a lock.</summary>
        public int IdleProbes { get; set; }
    }
}
