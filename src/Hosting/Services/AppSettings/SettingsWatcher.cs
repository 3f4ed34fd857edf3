using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting;

/// <summary>
/// Keeps a <see cref="SettingsSource"/> up to date. Each round starts a watch, reads all keys, and waits until the watch reports a change.
/// </summary>
/// <remarks>
/// The watch only wakes the reader. Its changes can be older than the keys that were read, and a delete has no revision that would show it.
/// Settings never go back in time, because only the first read can be stale.
/// Invariant: only the stop ends the rounds, and no log line has a value: <c>AppSettingsTests</c>.
/// </remarks>
internal sealed partial class SettingsWatcher(SettingsSource source, TenantDirectory tenants, RaftKvNode? node, FirstReadTimes times, ILogger logger)
{
    /// <summary>Pauses between rounds. The shortest gathers changes for one reload. It doubles while rounds fail.</summary>
    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(200), LongestPause = TimeSpan.FromSeconds(3);

    private readonly TaskCompletionSource _firstRead = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Backoff _pauses = new(ShortestPause, LongestPause);
    private List<string> _loggedSkips = [];
    private bool _isSaved;
    private bool _isTooLarge;

    /// <summary>Completes when the source has the best values that the start of the application can get.</summary>
    public Task FirstRead => _firstRead.Task;

    /// <summary>Runs until the token fires. Does not throw.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        try
        {
            var turn = source.Watching.WaitAsync(stop);
            // The watcher of another host fills the source.
            if (!turn.IsCompleted)
                _firstRead.TrySetResult();
            await turn.ConfigureAwait(false);
            while (!stop.IsCancellationRequested)
            {
                await RunRoundAsync(stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                _firstRead.TrySetResult();
                await tenants.Parts.Catalogue.Clock.DelayAsync(_pauses.Next(), stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            source.Watching.Release();
        }
        catch (OperationCanceledException)
        {
            // The host has stopped before its turn.
        }

        _firstRead.TrySetResult();
    }

    /// <summary>Logs that the application starts without the settings, because its node has no cluster yet.</summary>
    public void LogSearch() => LogUnreadable(source, "this node looks for its cluster");

    /// <summary>Names an exception of the application without its message: binders and validators put values there.</summary>
    private static string Describe(Exception error) => error.GetBaseException() is var cause && cause is OptionsValidationException invalid
        ? $"{nameof(OptionsValidationException)} for {invalid.OptionsType.Name}"
        : $"{cause.GetType().Name}{Environment.NewLine}{cause.StackTrace}";

    private async Task RunRoundAsync(CancellationToken stop)
    {
        try
        {
            await ReadAndAwaitChangeAsync(stop).ConfigureAwait(false);
        }
        catch (Exception e) when (!stop.IsCancellationRequested)
        {
            var reason = e is OperationCanceledException ? "the cluster has not answered in time" : e.Message;
            if (ReportProblem($"settings {source}", reason))
                LogUnreadable(source, reason);
            source.WasAbsent |= Obstacles.Of(e) == Obstacle.NoTenant;
            LoadSaved();
            // If the replica cannot answer either, the round ends with its exception, and the next one tries again.
            if (!source.IsLoaded && !_isTooLarge && Obstacles.Of(e) != Obstacle.NoTenant)
                await ReadOwnReplicaAsync(stop).ConfigureAwait(false);
        }
    }

    private async Task ReadAndAwaitChangeAsync(CancellationToken stop)
    {
        using var round = new TimeLimit(FirstRead.IsCompleted ? Timeout.InfiniteTimeSpan : times.Cluster, stop);
        // The name can belong to a new tenant since the last round. A quota that is smaller than a round would refuse every round.
        var tenant = tenants.OpenWithoutQuota(source.Tenant, times.Cluster);
        var signal = new KeySignal(tenant.Client, source.Prefix.ToArray(), round.Token) { IsPrefix = true };
        await using (signal.ConfigureAwait(false))
        {
            // The first wait only starts the watch.
            await signal.WaitAsync().ConfigureAwait(false);
            var keys = await SettingsScan.ReadAsync(o => tenant.ScanAsync(source.Prefix, o, round.Token), ReadConsistency.Linearizable)
                .ConfigureAwait(false);
            round.Change(Timeout.InfiniteTimeSpan);
            if (ToSettings(keys) is not { } settings)
            {
                LoadSaved();
                return;
            }

            // The directory of a stopped node may belong to another process.
            stop.ThrowIfCancellationRequested();
            _isSaved = (_isSaved && !source.Differences(settings).Any()) || TryUseFile(file => file.Write(settings));
            Publish(settings);
            _firstRead.TrySetResult();
            if (!_isSaved)
                return;
            _pauses.Reset();
            await signal.WaitAsync().ConfigureAwait(false);
        }
    }

    private async Task ReadOwnReplicaAsync(CancellationToken stop)
    {
        using var read = new TimeLimit(times.Replica, stop);
        if (await tenants.Parts.Clients.OpenLocallyAsync(source.Tenant, times.Replica, read.Token).ConfigureAwait(false) is not { } client)
            return;
        var tenant = new Tenant(client);
        var keys = await SettingsScan.ReadAsync(o => tenant.ScanAsync(source.Prefix, o, read.Token), ReadConsistency.Stale).ConfigureAwait(false);
        Publish(ToSettings(keys));
    }

    private bool ReportProblem(string service, string reason) =>
        tenants.Parts.Clients.Context!.Problems.Report(service, reason, LongestPause + times.Total + tenants.Parts.Catalogue.Timeout);

    private void LoadSaved()
    {
        if (!source.IsLoaded)
            TryUseFile(file => Publish(file.Read()));
    }

    private bool TryUseFile(Action<SettingsFile> use)
    {
        try
        {
            // A client has no directory for a copy.
            if (node is not null)
                use(new SettingsFile(node.Running.Open.Directory, source));
            return true;
        }
        catch (Exception e) when (e is IOException or InvalidDataException or UnauthorizedAccessException)
        {
            if (ReportProblem($"file of the settings {source}", e.Message))
                LogFileFailed(source, e.Message);
            return false;
        }
    }

    /// <summary>Returns null if the keys have exceeded a limit.</summary>
    private Dictionary<string, string?>? ToSettings(List<KeyEntry>? keys)
    {
        if (keys is null && !_isTooLarge)
            LogTooLarge(source, SettingsScan.MaxKeys, SettingsScan.MaxBytes);
        _isTooLarge = keys is null;
        if (keys is null)
        {
            ReportProblem($"settings {source}", "they have too many keys or bytes");
            return null;
        }

        var settings = SettingsScan.ToSettings(keys, source.Prefix.Length, out var skipped);
        if (skipped.Except(_loggedSkips).FirstOrDefault() is { } example)
            LogSkipped(source, skipped.Count, example);
        _loggedSkips = skipped;
        return settings;
    }

    private void Publish(Dictionary<string, string?>? settings)
    {
        if (settings is null)
            return;
        var names = string.Join(", ", source.Differences(settings).Take(5).Select(name => PrintableText.OfKey(Encoding.UTF8.GetBytes(name))));
        try
        {
            source.Replace(settings);
        }
#pragma warning disable CA1031 // the callbacks are the application's
        catch (Exception e)
#pragma warning restore CA1031
        {
            LogCallbackFailed(source, names, Describe(e));
        }
    }

    [LoggerMessage(33, LogLevel.Warning, "the settings {source} can be old or missing until the cluster returns them: {reason}")]
    private partial void LogUnreadable(SettingsSource source, string reason);

    [LoggerMessage(302, LogLevel.Warning, "the settings {source} can be old or missing at a start without a majority: {reason}")]
    private partial void LogFileFailed(SettingsSource source, string reason);

    [LoggerMessage(34, LogLevel.Error,
        "the settings {source} are not loaded, because they have more than {maxKeys} keys or {maxBytes} bytes; remove keys, or use a longer prefix")]
    private partial void LogTooLarge(SettingsSource source, int maxKeys, int maxBytes);

    [LoggerMessage(35, LogLevel.Warning, "the settings {source} leave out keys, {count} in all: {example}")]
    private partial void LogSkipped(SettingsSource source, int count, string example);

    [LoggerMessage(36, LogLevel.Warning,
        "the settings {source} have changed ({names}), and a callback or validator of the application has thrown {exception}")]
    private partial void LogCallbackFailed(SettingsSource source, string names, string exception);
}
