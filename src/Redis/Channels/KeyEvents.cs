using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;

namespace RaftKv.Redis.Channels;

/// <summary>
/// Redis keyspace notifications for one database of a tenant.
/// Subscribers of <c>__keyspace@0__:KEY</c> receive the event, and subscribers of <c>__keyevent@0__:EVENT</c> the key.
/// They come from the change feed, on every node, in order for each key, while a subscription needs them (KeyEventsTests).
/// With <see cref="ChannelHub.InitialSetting"/>, each command has its own events. Without it, a batch has one typical event for each key, which
/// reaches only channels and patterns that begin with <c>__key</c>: programs for earlier versions rely on that (KeyEventSettingTests).
/// </summary>
internal sealed partial class KeyEvents : IPoolWork, IDisposable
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
    private readonly Action<Change>? _onChange;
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
        _onChange = onChange;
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

    /// <summary>True for a notification about a key that a read-only token must not see.</summary>
    public static bool IsOfSecretKey(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload) => channel.StartsWith("__keyspace@"u8)
        ? LibraryKeys.IsSecret(channel[(channel.IndexOf((byte)':') + 1)..]) : channel.StartsWith("__keyevent@"u8) && LibraryKeys.IsSecret(payload);

    public static bool IsKeyEventChannel(ReadOnlySpan<byte> name) => name.StartsWith("__key"u8);

    /// <summary>True if a pattern does not begin with <c>__key</c> and may still match notifications, such as <c>*</c>.</summary>
    public static bool IsWidePattern(ReadOnlySpan<byte> pattern) =>
        pattern.IndexOfAny("*?[\\"u8) is var special and >= 0 && "__ke"u8.StartsWith(pattern[..special]);

    /// <summary>Begins to read changes. Returns at the first wait.</summary>
    public void Run() => FullHeap.Guard(FollowAsync(_from, _stopped));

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
            if (_onChange is null)
            {
                Publish(batch.Changes);
                return;
            }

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

    /// <summary>Returns the events of a batch in the order of Redis.</summary>
    public static List<(KeyEvent Cause, ReadOnlyMemory<byte> Key)> EventsOf(IReadOnlyList<Change> changes)
    {
        var events = new List<(KeyEvent Cause, ReadOnlyMemory<byte> Key)>(changes.Count);
        var targetsAhead = 0;
        foreach (var change in changes)
        {
            foreach (var number in change.Events is [_, ..] known ? known : [(byte)KeyEvent.Write])
            {
                var cause = number == (byte)KeyEvent.Write ? KeyEventNames.TypicalOf(change) : (KeyEvent)number;
                // A rename writes its target first. A transaction over several groups writes in key order, so the source can be first.
                var isEarlier = cause == KeyEvent.RenameFrom && targetsAhead > 0 && events is [.., (KeyEvent.RenameTo, var target)]
                    && !target.Span.SequenceEqual(change.Key.Span);
                events.Insert(isEarlier ? events.Count - 1 : events.Count, (cause, change.Key));
                targetsAhead += cause switch { KeyEvent.RenameTo => 1, KeyEvent.RenameFrom => -1, _ => 0 };
            }
        }

        return events;
    }

    private void Publish(IReadOnlyList<Change> changes)
    {
        var setting = _hub.FindSetting(_scope);
        var flags = setting ?? KeyEventSetting.Default;
        foreach (var (cause, key) in EventsOf(changes))
        {
            if (KeyEventNames.Find(cause) is not var (flag, text) || !flags.Has(flag))
                continue;
            var name = Encoding.ASCII.GetBytes(text);
            if (flags.Has('K'))
                _hub.Deliver(_scope, [.. _keyspace, .. key.Span], name, skipsWidePatterns: setting is null);
            if (flags.Has('E'))
                _hub.Deliver(_scope, [.. _keyevent, .. name], key.Span, skipsWidePatterns: setting is null);
        }
    }

    [LoggerMessage(12, LogLevel.Error, "keyspace notifications of tenant {tenant} were skipped after an internal error")]
    private static partial void LogDefect(ILogger logger, Exception defect, string tenant);

    [LoggerMessage(10, LogLevel.Warning,
        "keyspace notifications of tenant {tenant} were skipped: its keys changed faster than this node sent them")]
    private static partial void LogMissedEvents(ILogger logger, string tenant);
}
