using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// Acquires one lock for one owner. A claim passes through these states:
/// <code>
/// Requested --held--------> Held
///           --queued------> Queued --granted--> Granted --confirmed--> Held
///           --not free----> NotFree
/// Queued, Granted --claim expired--> Requested
/// Queued --LockOptions.Wait is over--> NotFree
/// </code>
/// Invariant: a queued call ends within a second after its time to wait: <c>LockAcquisitionTests</c>.
/// Invariant: a grant after a wait is confirmed only while the caller waits: <c>LockAcquisitionTests</c>.
/// Invariant: a call that ends without the lock withdraws its claim once, and no later claim of its owner: <c>LockAcquisitionTests</c>.
/// Invariant: one call acquires the lock at most once, also when an answer is lost: <c>LockAcquisitionTests</c>.
/// </summary>
internal sealed class LockAcquisition(ILockCommands commands, LockRenewer renewer, string name, LockOptions options, TimeSpan timeout)
{
    /// <summary>
    /// Minimum time for an answer of the cluster. A caller that waits some milliseconds for the lock can still learn that
    /// it is free.
    /// </summary>
    private static readonly TimeSpan MinimumAnswerTime = TimeSpan.FromSeconds(1);

    /// <summary>Time after its deadline in which a command can still end with its own error.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromMilliseconds(100);

    /// <summary>Time between two attempts to withdraw a claim, or to learn the outcome of a command.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>Time for which such attempts go on without the caller. A claim does not age in an outage, so it outlasts its time to live.</summary>
    private static readonly TimeSpan LongestOutage = TimeSpan.FromMinutes(10);

    private static readonly LockState Nothing = new(false, false, 0, null, null);

    private readonly long _began = renewer.Clock.GetTimestamp();
    private LockState _answer = Nothing;

    // Send time of the latest command that has started the claim's time to live.
    private long _claimedAt;

    // Revision of the latest acquisition.
    private ulong _revision;

    // True from a lost answer until the caller gets the claim. If the caller has gone, a grant after _revision can be that of its next call.
    private bool _isAnswerLost;
    private volatile bool _hasGivenUp;

    private enum State
    {
        /// <summary>The command to acquire the lock has to be sent.</summary>
        Requested,

        /// <summary>The group has queued the owner.</summary>
        Queued,

        /// <summary>The group has granted the lock to the waiting owner, who must confirm it.</summary>
        Granted,

        /// <summary>The owner holds the lock.</summary>
        Held,

        /// <summary>The lock was not free in time.</summary>
        NotFree,
    }

    /// <summary>Time at which the latest command was sent. The lock's time to live counts from it.</summary>
    public long SentAt { get; private set; }

    private bool IsWaiting => options.Wait != TimeSpan.Zero;

    private bool IsTimeOver => renewer.Clock.GetElapsedTime(_began) >= options.Wait;

    /// <summary>Runs the claim until the owner holds the lock, or <see cref="LockOptions.Wait"/> is over. Call it once.</summary>
    /// <exception cref="UnavailableException">The cluster did not answer in time.</exception>
    public async Task<LockState> RunAsync(CancellationToken cancellationToken)
    {
        var state = await RequestAsync(cancellationToken).ConfigureAwait(false);
        using var timer = new TimeLimit(Timeout.InfiniteTimeSpan, renewer.Clock);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, timer.Token);
        if (options.Wait is { } wait)
            timer.Change(renewer.Clock.GetElapsedTime(_began) is var passed && passed < wait ? wait - passed : TimeSpan.Zero);
        try
        {
            while (state is not (State.Held or State.NotFree))
            {
                state = state switch
                {
                    State.Requested => await RequestAsync(cancellationToken).ConfigureAwait(false),
                    State.Queued => await WaitInQueueAsync(waiting.Token).ConfigureAwait(false),
                    // The time to wait does not cancel the confirmation: the lock is granted already.
                    _ => await RenewAsync(cancellationToken).ConfigureAwait(false),
                };
            }
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            // LockOptions.Wait is over.
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException)
        {
            if (_answer.IsHeld || _answer.IsWaiting)
                Abandon(e, hasClaim: true);
            throw;
        }

        if (!_answer.IsWaiting)
            return _answer;
        var released = GiveUpAsync(_answer, callerWaits: MinimumAnswerTime);
        await Task.WhenAny(released, renewer.Clock.DelayAsync(MinimumAnswerTime, cancellationToken)).ConfigureAwait(false);
        return _answer with { IsWaiting = !released.IsCompletedSuccessfully || !await released.ConfigureAwait(false) };
    }

    private async Task<State> RequestAsync(CancellationToken cancellationToken)
    {
        SentAt = renewer.Now;
        _claimedAt = SentAt;
        _answer = await SendRequestAsync(cancellationToken).ConfigureAwait(false);
        var needsConfirmation = IsWaiting && _isAnswerLost;
        _isAnswerLost = false;
        return _answer.IsHeld ? (needsConfirmation ? State.Granted : State.Held) : IsWaiting ? State.Queued : State.NotFree;
    }

    private async Task<State> WaitInQueueAsync(CancellationToken cancellationToken)
    {
        if (IsTimeOver)
            return State.NotFree;
        // The group drops a waiting owner that it does not hear from.
        var renewalInterval = TimeSpan.FromMilliseconds(Math.Min(options.EffectiveTimeToLive.TotalMilliseconds, LockValue.WaitingTimeToLive) / 3);
        if (renewer.Since(SentAt) >= renewalInterval)
            return await RenewAsync(cancellationToken).ConfigureAwait(false);
        _answer = await commands.AwaitChangeAsync(cancellationToken).ConfigureAwait(false);
        return _answer.IsHeld ? State.Granted : _answer.IsWaiting ? State.Queued : State.Requested;
    }

    private async Task<State> RenewAsync(CancellationToken cancellationToken)
    {
        SentAt = renewer.Now;
        _answer = await commands.RenewAsync(cancellationToken).ConfigureAwait(false);
        _claimedAt = SentAt;
        return _answer.IsHeld ? State.Held : _answer.IsWaiting ? State.Queued : State.Requested;
    }

    /// <summary>
    /// Acquires the lock or joins its queue. If the caller stops waiting for the answer, a late grant is released once.
    /// </summary>
    private async Task<LockState> SendRequestAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var time = options.Wait is { } wait && wait > TimeSpan.Zero && wait < timeout ? wait : timeout;
        if (time < MinimumAnswerTime)
            time = MinimumAnswerTime < timeout ? MinimumAnswerTime : timeout;
        var answer = AcquireOnceAsync(time);
        try
        {
            return await answer.WaitAsync(time + Grace, renewer.Clock, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            _ = ReleaseLateGrantAsync(answer);
            throw new UnavailableException(UnavailableCause.Other,
                $"The cluster did not answer the request for lock {name} within {time.TotalMilliseconds:0} ms; a late grant is released or expires.")
            {
                MayLeaveClaim = true,
            };
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            _ = ReleaseLateGrantAsync(answer);
            throw;
        }
    }

    /// <summary>
    /// Sends the command until its outcome is known. A repeated command could acquire the lock twice, so an unknown
    /// outcome is resolved first.
    /// </summary>
    private async Task<LockState> AcquireOnceAsync(TimeSpan time)
    {
        while (!_hasGivenUp)
        {
            try
            {
                (var state, _revision) = await commands.AcquireAsync(time).ConfigureAwait(false);
                return state;
            }
            catch (OutcomeUnknownException e)
            {
                if (await ReadLostAnswerAsync(e).ConfigureAwait(false) is { } answer)
                    return answer;
            }
        }

        return Nothing;
    }

    /// <summary>
    /// Returns null if the command had no effect. The owner can have a claim from another call, which this one must neither return nor release.
    /// </summary>
    private async Task<LockState?> ReadLostAnswerAsync(OutcomeUnknownException lost)
    {
        var outcome = default(Outcome);
        try
        {
            outcome = await ResolveAsync(lost.Request).ConfigureAwait(false);
            if (!outcome.TookEffect && outcome.Kind != OutcomeKind.Unknown)
                return null;
            (_revision, _isAnswerLost) = (outcome.Revision, true);
            // The caller may have gone, and a renewal would give a grant after a wait its whole time to live.
            var claim = await (IsWaiting ? commands.AwaitChangeAsync(default) : commands.RenewAsync(default)).ConfigureAwait(false);
            // Only an owner that the caller has named can have other calls.
            if (outcome.Kind == OutcomeKind.Unknown && options.Owner is not null && (claim.IsHeld || claim.IsWaiting))
                throw lost;
            // A command that does not wait gets the lock at its own revision or never, and a fencing token is the revision of its grant.
            var isOfAnotherCall = !IsWaiting && (claim.IsWaiting || (outcome.TookEffect && claim.FencingToken > outcome.Revision));
            return isOfAnotherCall ? claim with { IsHeld = false, IsWaiting = false, FencingToken = 0 } : claim;
        }
        catch (RaftKvException e)
        {
            // A command that does not wait can succeed without adding a claim. A release could then end another call's claim of the same owner.
            Abandon(e, hasClaim: outcome.TookEffect && IsWaiting);
            // The outcome of a renewal or a question would say nothing about the grant.
            if (e is OutcomeUnknownException || lost.Request == TenantChecks.LostWrite)
                throw lost;
            throw;
        }
    }

    /// <summary>Releases the claim in the background: the cluster may not answer, and the caller has waited long enough.</summary>
    private void Abandon(Exception cause, bool hasClaim)
    {
        (cause as UnavailableException)?.MayLeaveClaim = true;
        if (hasClaim)
            _ = GiveUpAsync(_answer);
    }

    /// <summary>
    /// Returns the outcome of a command, and repeats the question while the group has no leader: the next leader can
    /// still grant the lock, and nothing else would release it.
    /// </summary>
    private async Task<Outcome> ResolveAsync(RequestId request)
    {
        for (var began = renewer.Now; ; await renewer.Clock.DelayAsync(RetryInterval, CancellationToken.None).ConfigureAwait(false))
        {
            try
            {
                return await commands.GetOutcomeAsync(request).ConfigureAwait(false);
            }
            catch (RaftKvException e) when (ShouldRetry(e, began))
            {
                // The group has no leader, or the tenant's quota of operations is used up.
            }
        }
    }

    private bool ShouldRetry(RaftKvException failure, long began)
    {
        var isOutage = failure is OutcomeUnknownException or (UnavailableException and not UnknownTenantException);
        return !renewer.HasStopped && renewer.Since(began) < options.EffectiveTimeToLive + (_hasGivenUp && isOutage ? LongestOutage : TimeSpan.Zero);
    }

    private async Task ReleaseLateGrantAsync(Task<LockState> answer)
    {
        _hasGivenUp = true;
        await Task.WhenAny(answer).ConfigureAwait(false);
        // Reading the exception keeps the runtime from reporting it as unobserved.
        if (answer.Exception is null && answer.IsCompletedSuccessfully && (answer.Result.IsHeld || answer.Result.IsWaiting))
            await GiveUpAsync(answer.Result).ConfigureAwait(false);
    }

    /// <summary>
    /// Ends the claim of this call, which the owner's next call would otherwise hold twice. Returns false if the group has not confirmed that.
    /// </summary>
    private async Task<bool> GiveUpAsync(LockState claim, TimeSpan callerWaits = default)
    {
        _hasGivenUp = true;
        try
        {
            return await (commands.CanWithdraw ? WithdrawAsync(claim, callerWaits) : ReleaseAsync(claim, callerWaits)).ConfigureAwait(false);
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException)
        {
            return false;
        }
    }

    /// <summary>Repeats the command only if it had no effect: a second one would undo another call of the same owner.</summary>
    private async Task<bool> WithdrawAsync(LockState claim, TimeSpan callerWaits)
    {
        for (var began = renewer.Now; ; await renewer.Clock.DelayAsync(RetryInterval, CancellationToken.None).ConfigureAwait(false))
        {
            try
            {
                // The revision of a forgotten outcome is not known, but an owner without a name has no other calls.
                await commands.WithdrawAsync(options.Owner is null ? ulong.MaxValue : _revision).ConfigureAwait(false);
                return true;
            }
            catch (OutcomeUnknownException e) when (ShouldRetry(e, began))
            {
                var outcome = await ResolveAsync(e.Request).ConfigureAwait(false);
                if (outcome.TookEffect || outcome.Kind == OutcomeKind.Unknown)
                    return outcome.TookEffect;
            }
            catch (UnavailableException e) when (e is not UnknownTenantException && ShouldRetry(e, began))
            {
                // The group has no leader, or is overloaded.
            }
            catch (ClientAccessException)
            {
                // The cluster of this client does not have the command yet.
                return await ReleaseAsync(claim, callerWaits - renewer.Since(began)).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// For a cluster that cannot withdraw claims yet. A late release could end the grant of the owner's next call, so it needs a proof: an
    /// owner that only this call has, the fencing token, a claim that cannot have expired yet, or a caller that still waits.
    /// </summary>
    private async Task<bool> ReleaseAsync(LockState claim, TimeSpan callerWaits)
    {
        var life = Math.Min(options.EffectiveTimeToLive.TotalMilliseconds, LockValue.WaitingTimeToLive);
        var isOwn = options.Owner is null || (claim.IsHeld && (!_isAnswerLost || claim.FencingToken <= _revision));
        var left = Math.Max(life - renewer.Since(_claimedAt).TotalMilliseconds, callerWaits.TotalMilliseconds);
        if (!isOwn && left < 1)
            return false;
        await commands.ReleaseAsync(claim.FencingToken, isOwn ? timeout : TimeSpan.FromMilliseconds(left)).ConfigureAwait(false);
        return true;
    }
}
