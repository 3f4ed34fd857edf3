using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>A client that repeats a workload's operation on one node and reconnects if necessary.</summary>
internal sealed class Worker(int port, long firstProcess, long stride, Login? login = null) : IDisposable
{
    private RespClient? _client;

    /// <summary>Time limit for connections and replies.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>While this returns true, the client pauses between its operations.</summary>
    public Func<bool>? ShouldPause { get; init; }

    /// <summary>Logical process of the client. It changes after each operation with an unknown outcome.</summary>
    public long Process { get; private set; } = firstProcess;

    /// <summary>Continues as a new process.</summary>
    public void BecomeAnother() => Process += stride;

    /// <summary>
    /// Repeats an operation until cancelled. An operation that throws has recorded its outcome, and its connection is closed.
    /// </summary>
    public async Task RunAsync(Func<Worker, RespClient, Task> operation, CancellationToken cancellation)
    {
        while (!cancellation.IsCancellationRequested)
        {
            if (ShouldPause?.Invoke() == true)
                await RealTime.Pass(TimeSpan.FromMilliseconds(50), cancellation);
            _client ??= await RespClient.TryConnectAsync(port, Patience, login);
            if (_client is null)
            {
                // The node is down and has received no request, so there is nothing to record.
                await RealTime.Pass(TimeSpan.FromMilliseconds(20), cancellation);
                continue;
            }
            try
            {
                await operation(this, _client);
            }
            catch (ConnectionLostException)
            {
                Dispose();
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _client?.Dispose();
        _client = null;
    }

    /// <summary>Sends a request. Returns null if the connection fails or the reply does not arrive in time.</summary>
    public static async Task<RespReply?> TryAsync(RespClient client, params string[] words)
    {
        try
        {
            return await client.AskAsync(words);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            return null;
        }
    }
}

/// <summary>The connection is unusable. The operation has recorded its outcome.</summary>
internal sealed class ConnectionLostException() : Exception("the connection is lost");
