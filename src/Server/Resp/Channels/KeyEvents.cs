using System.Text;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;

namespace RaftKv.Server.Resp.Channels;

/// <summary>
/// Redis keyspace notifications for one database of a tenant.
/// Subscribers of <c>__keyspace@0__:KEY</c> receive the event, and subscribers of <c>__keyevent@0__:EVENT</c> the key.
/// Events are set (hset, lpush, sadd, zadd or xadd for a collection), del and expired, whatever command caused them. They come from the
/// change feed, on every node, in order for each key, while any client is subscribed to a channel or pattern that begins with
/// <c>__key</c> (KeyEventsTests).
/// </summary>
internal sealed partial class KeyEvents : IThreadPoolWorkItem, IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private readonly ChannelHub _hub;
    private readonly string _scope;
    private readonly WatchChanges _watch;
    private readonly string? _from;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly byte[] _keyspace;
    private readonly byte[] _keyevent;
    private readonly Action<Change> _onChange;
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationToken _stopped;

    /// <summary>Creates notifications that begin when the hub executes this work item.</summary>
    /// <param name="scope">Scope of the channels, see <see cref="Execution.RespSession.ChannelScope"/>.</param>
    /// <param name="from">Position of the first change; null for now.</param>
    /// <param name="onChange">Receives the changes; null to publish them to the subscribers.</param>
    public KeyEvents(ChannelHub hub, string scope, WatchChanges watch, string? from, TimeProvider clock, ILogger logger, int database = 0,
        Action<Change>? onChange = null)
    {
        (_keyspace, _keyevent) = (Encoding.ASCII.GetBytes($"__keyspace@{database}__:"), Encoding.ASCII.GetBytes($"__keyevent@{database}__:"));
        _onChange = onChange ?? Publish;
        (_hub, _scope, _watch, _from, _clock, _logger) = (hub, scope, watch, from, clock, logger);
        // The source may be disposed before the work item runs.
        _stopped = _stop.Token;
    }

    /// <summary>
    /// True for a database that was just created. Its history begins with its first change, so no change is missing.
    /// </summary>
    public bool IsNew { get; init; }

    /// <summary>Returns the position before the first change of the present database, which can have replaced an earlier one.</summary>
    public Func<string?> FindBeginning { get; init; } = static () => null;

    public static bool IsKeyEventChannel(ReadOnlySpan<byte> name) => name.StartsWith("__key"u8);

    /// <summary>Begins to read changes. Returns at the first wait.</summary>
    public void Execute() => _ = FollowAsync(_from, _stopped);

    public void Dispose()
    {
        _stop.Cancel();
        _stop.Dispose();
    }

    private async Task FollowAsync(string? from, CancellationToken stopped)
    {
        var beginning = IsNew ? from : null;
        while (!stopped.IsCancellationRequested)
        {
            ChangeBatch? last = null;
            try
            {
                await foreach (var batch in _watch(from, stopped).ConfigureAwait(false))
                {
                    last = batch;
                    Deliver(batch);
                }
            }
            catch (HistoryCompactedException e)
            {
                if (beginning is null || from != beginning)
                    LogMissedEvents(_logger, _scope);
                (from, last) = (e.FirstAvailable, null);
            }
            catch (OperationCanceledException)
            {
                return;
            }
            catch (RaftKvException)
            {
                // The group has no leader, or the tenant was dropped. In the second case its clients are disconnected
                // soon. The short pause needs no cancellation.
                await Task.Delay(Pause, _clock, CancellationToken.None).ConfigureAwait(false);
            }
            catch (ArgumentException)
            {
                // The position belongs to a database that a restore has replaced.
                (from, last) = (beginning = FindBeginning(), null);
                await Task.Delay(Pause, _clock, CancellationToken.None).ConfigureAwait(false);
            }
#pragma warning disable CA1031 // after a defect the watch begins again at the last position
            catch (Exception e)
#pragma warning restore CA1031
            {
                LogDefect(_logger, e, _scope);
                await Task.Delay(Pause, _clock, CancellationToken.None).ConfigureAwait(false);
            }

            from = last?.Position ?? from;
        }
    }

    private void Deliver(ChangeBatch batch)
    {
        try
        {
            foreach (var change in batch.Changes)
                _onChange(change);
        }
#pragma warning disable CA1031 // a defect costs the events of one batch, and must not count as a failure of the watch
        catch (Exception e)
#pragma warning restore CA1031
        {
            LogDefect(_logger, e, _scope);
        }
    }

    /// <summary>The change feed knows the kind of a key, not the command. So one typical event stands for all changes of a kind.</summary>
    private static ReadOnlySpan<byte> NameOfPut(KeyKind? kind) => kind switch
    {
        KeyKind.Hash => "hset"u8,
        KeyKind.List => "lpush"u8,
        KeyKind.Set => "sadd"u8,
        KeyKind.SortedSet => "zadd"u8,
        KeyKind.Stream => "xadd"u8,
        _ => "set"u8,
    };

    private void Publish(Change change)
    {
        var name = change.Type switch
        {
            ChangeType.Put => NameOfPut(change.Entry?.Kind),
            ChangeType.Deleted => "del"u8,
            ChangeType.Expired => "expired"u8,
            _ => default,
        };
        // As in Redis, clearing a database sends no notification for each key.
        if (name.IsEmpty)
            return;
        _hub.Deliver(_scope, [.. _keyspace, .. change.Key.Span], name, isKeyEvent: true);
        _hub.Deliver(_scope, [.. _keyevent, .. name], change.Key.Span, isKeyEvent: true);
    }

    [LoggerMessage(12, LogLevel.Error, "keyspace notifications of tenant {tenant} were skipped after an internal error")]
    private static partial void LogDefect(ILogger logger, Exception defect, string tenant);

    [LoggerMessage(10, LogLevel.Warning,
        "keyspace notifications of tenant {tenant} were skipped: its keys changed faster than this node sent them")]
    private static partial void LogMissedEvents(ILogger logger, string tenant);
}
