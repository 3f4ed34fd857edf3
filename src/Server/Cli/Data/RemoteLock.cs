using System.Diagnostics;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Locks;

namespace RaftKv.Server.Cli;

/// <summary>A lock that this process holds through a node.</summary>
/// <remarks>
/// Invariant: a waiting process keeps its place in the queue. A node releases the claim once when a request's wait is over, so a second
/// request acquires the claim again before that (<c>RemoteLockTests</c>).
/// </remarks>
internal sealed class RemoteLock(string endpoint, string path, TimeSpan timeToLive)
{
    /// <summary>Time between two claims while another owner holds the lock.</summary>
    private static readonly TimeSpan ClaimInterval = TimeSpan.FromSeconds(20);

    /// <summary>Time after which a second request joins a claim that still waits.</summary>
    private static readonly TimeSpan BridgeAfter = TimeSpan.FromSeconds(15);

    /// <summary>Pause after a request that no node answered.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// Without a time limit of the caller, a node must answer within this time, because the address may be wrong.
    /// </summary>
    private static readonly TimeSpan FirstAnswerTime = TimeSpan.FromSeconds(30);

    /// <summary>Time for all nodes together to release the lock. Otherwise it expires.</summary>
    private static readonly TimeSpan ReleaseTime = TimeSpan.FromSeconds(10);

    /// <summary>Unique name of this process as the owner of the lock.</summary>
    public string Owner { get; } = $"{Environment.MachineName}-{Environment.ProcessId}-{Guid.NewGuid().ToString("N")[..8]}";
    private readonly string[] _endpoints = [.. endpoint.Split(',').Select(ListenAddress.ParseEndpoint)];
    private int _endpoint;
    private long _renewedAt;
    private int _claims;
    private bool _isAnswered;

    // The latest request that keeps the place in the queue between two claims; null if there was none.
    private Task? _bridge;

    /// <summary>Measures <see cref="BridgeAfter"/>.</summary>
    public TimeProvider Clock { get; init; } = TimeProvider.System;

    /// <summary>
    /// Waits until this process holds the lock. The wait continues during restarts of nodes and without a majority.
    /// </summary>
    /// <param name="wait">Longest time to wait; null for no limit.</param>
    /// <returns>The fencing token.</returns>
    /// <exception cref="CommandLineException">The time is over, or the request was refused.</exception>
    public async Task<ulong> AcquireAsync(TimeSpan? wait, CancellationToken cancellation)
    {
        var isReported = false;
        for (var began = Stopwatch.GetTimestamp(); ;)
        {
            var left = wait is { } all ? all - Stopwatch.GetElapsedTime(began) : TimeSpan.MaxValue;
            LockState state;
            try
            {
                state = await ClaimAsync(left, cancellation);
            }
            catch (CommandLineException e) when (e.IsTransient
                && Stopwatch.GetElapsedTime(began) < (wait ?? (_isAnswered ? TimeSpan.MaxValue : FirstAnswerTime)))
            {
                if (!isReported)
                    Console.Error.WriteLine($"raftkv: {e.Message.TrimEnd('.')}; still waiting for the lock");
                isReported = true;
                await Task.Delay(RetryInterval, cancellation);
                continue;
            }

            isReported = false;
            if (state.IsHeld)
                return state.FencingToken;
            if (left <= ClaimInterval)
                throw new CommandLineException(ExitCode.Failed,
                    $"the lock is not free; {state.Holder} has held it since {Terminal.Time(state.HeldSince)}");
        }
    }

    /// <summary>Renews the lock until it is cancelled. Returns early if the lock is lost.</summary>
    public async Task RenewAsync(CancellationToken cancellation)
    {
        for (var pause = timeToLive / 3; RemainingTime > TimeSpan.Zero;)
        {
            using var over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            over.CancelAfter(RemainingTime);
            await Task.Delay(pause, over.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            try
            {
                // At the time of a renewal two thirds of the time to live are left, so all nodes can be tried.
                if (!(await RenewOnceAsync(timeToLive / 1.5, over.Token)).IsHeld)
                    return;
                pause = timeToLive / 3;
            }
            catch (CommandLineException)
            {
                // Another attempt may still be in time.
                pause = RetryInterval;
            }
            catch (OperationCanceledException)
            {
                return;
            }
        }
    }

    private TimeSpan RemainingTime => TimeSpan.FromTicks(Math.Max(0, (timeToLive - Stopwatch.GetElapsedTime(_renewedAt)).Ticks));

    /// <summary>Waits for the lock, for <see cref="ClaimInterval"/> at most.</summary>
    private async Task<LockState> ClaimAsync(TimeSpan left, CancellationToken cancellation)
    {
        _renewedAt = Stopwatch.GetTimestamp();
        var claim = RequestAsync(HttpMethod.Post, ClaimFor(left), null, cancellation);
        if (left > ClaimInterval && await Task.WhenAny(claim, Task.Delay(BridgeAfter, Clock, CancellationToken.None)) != claim)
            _bridge = BridgeAsync(left - BridgeAfter, cancellation);
        var state = await claim;
        if (!state.IsHeld)
            return state;
        // The grant also ends the second request. If its wait was over just then, it releases the lock once.
        if (_bridge is not null)
            await _bridge.WaitAsync(timeToLive / 3, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // After a wait the time of the grant is unknown, so the lock is renewed at once.
        return _bridge is not null || Stopwatch.GetElapsedTime(_renewedAt) > timeToLive / 3 ? await RenewOnceAsync(null, cancellation) : state;
    }

    /// <summary>Waits for the lock beside the present claim and the next one. These learn the outcome.</summary>
    private async Task BridgeAsync(TimeSpan left, CancellationToken cancellation)
    {
        Interlocked.Increment(ref _claims);
        Task request = NodeClient.SendAsync(_endpoints[_endpoint], HttpMethod.Post, path, ClusterJson.ToText(ClaimFor(left)), cancellation);
        await request.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private LockRequest ClaimFor(TimeSpan left) =>
        new(Owner, (long)timeToLive.TotalMilliseconds, (long)Math.Clamp(left.TotalMilliseconds, 0, ClaimInterval.TotalMilliseconds));

    private async Task<LockState> RenewOnceAsync(TimeSpan? time, CancellationToken cancellation)
    {
        var sentAt = Stopwatch.GetTimestamp();
        var state = await RequestAsync(HttpMethod.Put, new LockRequest(Owner, (long)timeToLive.TotalMilliseconds), time, cancellation);
        _renewedAt = state.IsHeld ? sentAt : _renewedAt;
        return state;
    }

    public async Task ReleaseAsync()
    {
        try
        {
            // If a response was lost, the lock may have been granted twice, and must be released twice.
            for (; _claims > 0; _claims--)
                await SendAsync(HttpMethod.Delete, $"?owner={Uri.EscapeDataString(Owner)}", null, ReleaseTime, CancellationToken.None);
        }
        catch (CommandLineException)
        {
            // The lock is released, or it will expire.
        }
    }

    private async Task<LockState> RequestAsync(HttpMethod method, LockRequest request, TimeSpan? time, CancellationToken cancellation) =>
        NodeClient.Read<LockState>(endpoint, await SendAsync(method, "", ClusterJson.ToText(request), time, cancellation));

    /// <summary>
    /// Sends a request to the node that answered last, then to each other node once. The nodes share the time evenly,
    /// so that an unreachable node does not use all of it.
    /// </summary>
    private async Task<string> SendAsync(HttpMethod method, string query, string? json, TimeSpan? time, CancellationToken cancellation)
    {
        CommandLineException? transient = null;
        for (var attempts = 1; ; attempts++)
        {
            var node = _endpoints[_endpoint];
            using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            late.CancelAfter(time / _endpoints.Length ?? Timeout.InfiniteTimeSpan);
            if (method == HttpMethod.Post)
                Interlocked.Increment(ref _claims);
            try
            {
                var answer = await NodeClient.SendAsync(node, method, path + query, json, late.Token, alsoAccepted: [409, 410]);
                _isAnswered = true;
                return answer;
            }
            catch (Exception e) when (e is CommandLineException || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
            {
                var failure = e as CommandLineException
                    ?? new CommandLineException(ExitCode.Unreachable, $"{node} did not answer in time", e) { IsTransient = true };
                _isAnswered |= failure.ExitCode == ExitCode.Failed;
                transient = failure.IsTransient ? failure : transient;
                _endpoint = (_endpoint + 1) % _endpoints.Length;
                if (attempts == _endpoints.Length)
                    throw transient ?? failure;
            }
        }
    }
}
