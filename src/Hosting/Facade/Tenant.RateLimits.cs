using System.Threading.RateLimiting;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.RateLimits;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Rate limiters, and their requests.</content>
public sealed partial class Tenant
{
    private GroupOutages? _outages;

    /// <summary>Maximum time for which a rate limiter waits for the cluster, because a request of the application waits too.</summary>
    internal TimeSpan PermitTimeout => TimeSpan.FromTicks(Math.Min(_timeout.Ticks, TimeSpan.TicksPerSecond));

    /// <summary>Shared by all limiters, because a partitioned limiter creates one for each user.</summary>
    internal GroupOutages Outages => _outages ?? Interlocked.CompareExchange(ref _outages, new(this), null) ?? _outages;

    /// <summary>Milliseconds on the clock of timeouts. An advance of <see cref="Time"/> does not change them, so it is no outage.</summary>
    internal long Milliseconds => _executor.Now / 1_000_000;

    /// <summary>
    /// Returns a token bucket that all instances share. Sends no request. Use <c>AcquireAsync</c>, which is one write: <c>AttemptAcquire</c>
    /// would have to block, so it never grants permits.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Permits return one by one, by the cluster's clock, which counts milliseconds. The returned object repeats a refusal without a write,
    /// until the permits are due and for at most a second.
    /// </para>
    /// <para>
    /// Give each policy its own keys. Permits return at the rate of the limiter that took the last one, so a generous limiter would refill
    /// the bucket of a strict one.
    /// </para>
    /// <para>
    /// A call waits a second for the cluster, or <see cref="RaftKvOptions.RequestTimeout"/> if that is shorter. After a timeout, the limiters
    /// of this <see cref="Tenant"/> object do not wait for that group until it answers a probe. A call that gets no answer or is cancelled can
    /// still use up its permits. A quota of the tenant refuses the lease. Without an answer and at a quota, the lease has a
    /// <see cref="MetadataName.ReasonPhrase"/>.
    /// </para>
    /// <para>
    /// The queue and the statistics belong to the returned object. They count calls of <c>AcquireAsync</c>, and estimate the available permits
    /// from earlier answers. <c>AttemptAcquire(0)</c> answers by this estimate.
    /// </para>
    /// </remarks>
    /// <param name="key">Key of the bucket. It exists while permits are missing; delete it to fill the bucket.</param>
    /// <param name="options">Size and rate of the bucket, and the permits that can wait in the queue. They are copied.</param>
    /// <param name="allowWhenUnavailable">Decides if the cluster does not answer, is overloaded or is below feature level 3, if the tenant does
    /// not exist, and if the key holds other data. True: the returned object applies the limit by itself, so each instance can grant that much.
    /// False: the lease is refused; in the last two cases the call ends with an <see cref="Tenants.UnknownTenantException"/> or a
    /// <see cref="WrongValueException"/>.</param>
    /// <exception cref="ArgumentException">The key is too long, or an option is out of range. <c>AutoReplenishment = false</c> and
    /// <see cref="QueueProcessingOrder.NewestFirst"/> are not supported.</exception>
    public RateLimiter RateLimiter(string key, TokenBucketRateLimiterOptions options, bool allowWhenUnavailable = true) =>
        new SharedRateLimiter(this, EncodeCollectionKey(key), options, allowWhenUnavailable);

    /// <summary>Sends a <see cref="TakePermitsCommand"/>.</summary>
    internal ValueTask<(int Available, long Wait)> TakePermitsAsync(
        byte[] key, int permits, int limit, RefillRate rate, CancellationToken cancellationToken)
    {
        var operation = Rent<(int, long)>(key, OperationKind.Write, PermitTimeout);
        TakePermitsCommand.Encode(operation.Command, key, permits, limit, rate);
        return RunAtLevelAsync(operation, ReadPermits, cancellationToken);
    }

    /// <summary>Counts a decision that a limiter makes without the cluster.</summary>
    internal void CountFallback() => Metrics?.CountFallback(_limiter?.Name);

    private static (int, long) ReadPermits(PendingOperation<(int, long)> operation) =>
        TakePermitsCommand.ReadResult(ReadResult(operation) is { Status: ResultStatus.ConditionFailed } refused ? refused : ReadOk(operation));
}
