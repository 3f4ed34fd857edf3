using System.Runtime.ExceptionServices;
using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Writes the records of a backup whose source can be slow. Nodes and proxies end a silent upload, so a timer adds pieces without records, which
/// every version accepts. The caller makes one call at a time.
/// Invariant: the destination gets bytes in each interval, whatever the source waits for (<c>LongChainTests</c>).
/// </summary>
internal sealed class KeepAliveWriter : IAsyncDisposable
{
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private readonly BackupWriter _writer;
    private readonly CancellationToken _cancellationToken;
    private readonly SemaphoreSlim _turn = new(1);
    private readonly ITimer _timer;
    private ExceptionDispatchInfo? _failure;

    public KeepAliveWriter(BackupWriter writer, CancellationToken cancellationToken)
    {
        (_writer, _cancellationToken) = (writer, cancellationToken);
        _timer = Ambient.Time.CreateTimer(state => _ = KeepAliveAsync(), null, Interval, Interval);
    }

    public Task WriteAsync(uint partition, ReadOnlyMemory<byte> records) =>
        InTurnAsync(() => _writer.WriteAsync(partition, records, replaces: false, _cancellationToken));

    /// <inheritdoc cref="BackupWriter.ForwardAsync"/>
    public Task ForwardAsync(PieceHeader piece, ReadOnlyMemory<byte> body) =>
        InTurnAsync(() => _writer.ForwardAsync(piece, body, _cancellationToken));

    /// <summary>Throws the exception with which the destination has refused a piece of the timer.</summary>
    public void ThrowIfFailed() => _failure?.Throw();

    public async ValueTask DisposeAsync()
    {
        _timer.Dispose();
        // The turn is kept, because the timer can still fire.
        await _turn.WaitAsync(CancellationToken.None).ConfigureAwait(false);
    }

    private async Task InTurnAsync(Func<ValueTask> write)
    {
        await _turn.WaitAsync(_cancellationToken).ConfigureAwait(false);
        try
        {
            ThrowIfFailed();
            await write().ConfigureAwait(false);
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task KeepAliveAsync()
    {
        if (!_turn.Wait(0, CancellationToken.None))
            return;
        try
        {
            await _writer.SendEmptyPieceAsync(_cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            _failure ??= ExceptionDispatchInfo.Capture(e);
        }
        finally
        {
            _turn.Release();
        }
    }
}
