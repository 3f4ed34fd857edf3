using System.Diagnostics;
using System.Net.Sockets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;

namespace RaftKv.Bench.Load;

/// <summary>
/// A connection of a closed loop: sends a batch, waits for its replies, and sends the next one. Latency is the time from sending to the
/// reply. Requests that a slow server delays are only measured by the open loop.
/// </summary>
public sealed class LoadClient(LoadOptions options, int number) : IDisposable
{
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(50);
    private readonly RequestEncoder _encoder = new(options, number);
    private readonly PooledBuffer _requests = new();
    private readonly byte[] _replies = new byte[64 * 1024];
    private ReplyScanner _scanner = new();
    private AsyncSocket? _socket;

    /// <summary>Latencies of requests that were answered within the measured time.</summary>
    public LatencyHistogram Latencies { get; } = new();

    /// <summary>Number of error replies and lost connections.</summary>
    public long Errors { get; private set; }

    /// <summary>The first of them.</summary>
    public string? FirstError { get; private set; }

    /// <summary>Connects to this client's address.</summary>
    public async Task ConnectAsync(CancellationToken cancellation)
    {
        var socket = await LoadConnection.OpenAsync(options, number, ClientThread.Shared, cancellation);
        socket.ContinueOnReactor();
        _socket?.Dispose();
        _socket = socket;
        _scanner = new ReplyScanner();
    }

    /// <summary>Writes every <paramref name="step"/>th key, starting with this client's number.</summary>
    public async Task PreloadAsync(IReadOnlyList<int> keys, int step, CancellationToken cancellation)
    {
        var batch = Math.Clamp((256 << 10) / Math.Max(1, options.Size), 1, 100);
        for (var next = number; next < keys.Count;)
        {
            _requests.Clear();
            var replies = 0;
            for (var i = 0; i < batch && next < keys.Count; i++, next += step)
                replies += _encoder.AppendSet(_requests, keys[next]);
            await ExchangeAsync(replies, (_, _) => { }, cancellation);
        }

        if (_scanner.Errors > 0)
            throw new InvalidOperationException($"loading the keys failed: {_scanner.FirstError}");
    }

    /// <summary>
    /// Sends requests until cancelled. Counts answers from <paramref name="from"/> to <paramref name="until"/> (timestamps).
    /// </summary>
    public async Task RunAsync(long from, long until, CancellationToken cancellation)
    {
        while (!cancellation.IsCancellationRequested && Stopwatch.GetTimestamp() < until)
        {
            try
            {
                await ExchangeBatchAsync(from, until, cancellation);
            }
            catch (OperationCanceledException)
            {
                return;
            }
            catch (Exception e) when (e is SocketException or EndOfStreamException or InvalidDataException)
            {
                Fail(e.Message);
                await ReconnectAsync(cancellation);
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _socket?.Dispose();
        _requests.Dispose();
    }

    private async Task ExchangeBatchAsync(long from, long until, CancellationToken cancellation)
    {
        _requests.Clear();
        var replies = 0;
        for (var i = 0; i < options.Pipeline; i++)
            replies += _encoder.Append(_requests);
        var repliesPerRequest = replies / options.Pipeline;
        replies += _encoder.AppendWait(_requests);
        var (answered, counted, failed, failedBefore) = (0, 0, 0L, _scanner.Errors);
        var began = Stopwatch.GetTimestamp();
        await ExchangeAsync(
            replies,
            (count, now) =>
            {
                answered += count;
                // No write of a pipeline counts before the reply to its WAIT.
                if (options.WaitReplicas > 0 && answered < replies)
                    return;
                var requests = Math.Min(options.Pipeline, answered / repliesPerRequest) - counted;
                counted += requests;
                var newlyFailed = _scanner.Errors - failedBefore - failed;
                failed += newlyFailed;
                if (now >= from && now <= until && requests > newlyFailed)
                    Latencies.Record((long)Stopwatch.GetElapsedTime(began, now).TotalNanoseconds, requests - newlyFailed);
            },
            cancellation);
        Errors += failed;
        FirstError ??= _scanner.FirstError;
    }

    private async Task ExchangeAsync(int replies, Action<int, long> onReplies, CancellationToken cancellation)
    {
        for (var sent = 0; sent < _requests.Length;)
            sent += await _socket!.SendAsync(_requests.Memory[sent..]);
        while (replies > 0)
        {
            var count = await _socket!.ReceiveAsync(_replies, cancellation);
            if (count == 0)
                throw new EndOfStreamException("the server closed the connection");
            var complete = _scanner.Feed(_replies.AsSpan(0, count));
            replies -= complete;
            onReplies(complete, Stopwatch.GetTimestamp());
        }
    }

    private async Task ReconnectAsync(CancellationToken cancellation)
    {
        while (!cancellation.IsCancellationRequested)
        {
            try
            {
                await Task.Delay(PauseAfterFailure, cancellation);
                await ConnectAsync(cancellation);
                return;
            }
            catch (SocketException e)
            {
                Fail(e.Message);
            }
            catch (OperationCanceledException)
            {
                return;
            }
        }
    }

    private void Fail(string reason)
    {
        Errors++;
        FirstError ??= reason;
    }
}
