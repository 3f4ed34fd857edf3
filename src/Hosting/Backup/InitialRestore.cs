using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>
/// Restores <see cref="RaftKvOptions.RestoreFrom"/> as the last step of a node's start. Every node with the option tries. The catalogue admits
/// one restore of a tenant at a time, and removes that of a dead node, so the nodes need no election.
/// Invariant: a cluster is restored at most once, and never after it was seen with data (<c>InitialRestoreTests</c>).
/// </summary>
internal sealed partial class InitialRestore(
    TenantParts tenants, NodeBackups backups, RaftKvOptions node, string path, ILogger logger) : IProgress<RestoreProgress>
{
    /// <summary>Maximum number of attempts that the cluster refuses or ends, for example because another node was first.</summary>
    private const int MaxAttempts = 5;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LogInterval = TimeSpan.FromSeconds(5);

    /// <summary>Time for which a node stays after it has found the files unusable. The others need its vote to restore, or to fail too.</summary>
    private static readonly TimeSpan FailureDelay = TimeSpan.FromSeconds(2);

    private readonly InitialRestoreRecords _records = new RestoreParts(tenants).Initial;
    private readonly ClientClock _clock = tenants.Catalogue.Clock;
    private long _logged = tenants.Catalogue.Clock.GetTimestamp();
    private int _attempts;

    // Ends the start, unless another node restores the cluster.
    private Exception? _failure;

    private volatile RestoreProgress _progress = new();

    // The files of the present attempt; null until they are chosen.
    private volatile ChosenBackup? _chosen;

    /// <summary>Receives the reason why the node is not ready, until the cluster is restored. It names no path and no tenant.</summary>
    public Action<string>? OnWaiting { get; init; }

    /// <summary>Returns when the cluster has been restored by any node, or has other data.</summary>
    /// <exception cref="RaftKvStartException">The cluster is new and cannot be restored, or the node has failed.</exception>
    public async Task RunAsync(Task<string> nodeFailure, CancellationToken cancellationToken)
    {
        while (true)
        {
            var state = await FindStateAsync(cancellationToken).ConfigureAwait(false);
            if (state == InitialRestoreState.Skipped)
                LogSkipped(logger, path);
            if (state is InitialRestoreState.Done or InitialRestoreState.Skipped)
                return;
            if (nodeFailure.IsCompleted)
                throw new RaftKvStartException(await nodeFailure.ConfigureAwait(false));
            if (state == InitialRestoreState.Running)
                await ShowOtherRestoreAsync(cancellationToken).ConfigureAwait(false);
            else if (_failure is not null)
                throw new RaftKvStartException($"the new cluster cannot be restored from {path}: {_failure.Message.TrimEnd('.')}", _failure);
            else if (state == InitialRestoreState.Due)
                await AttemptWithProgressAsync(cancellationToken).ConfigureAwait(false);
            await _clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    public void Report(RestoreProgress value) => _progress = value;

    /// <summary>Shows the progress by the clock, because a restore reports nothing while it lists and opens the files.</summary>
    private async Task AttemptWithProgressAsync(CancellationToken cancellationToken)
    {
        _progress = new();
        var attempt = Task.Run(() => AttemptAsync(cancellationToken), CancellationToken.None);
        do
        {
            OnWaiting?.Invoke($"this node restores the cluster: {_chosen?.Preparation ?? _progress.Summarize()}");
            LogSometimes(_chosen?.Preparation ?? _progress.ToString());
        }
        while (await Task.WhenAny(attempt, _clock.DelayAsync(PollInterval, CancellationToken.None)).ConfigureAwait(false) != attempt);
        _chosen = null;
        await attempt.ConfigureAwait(false);
    }

    private async Task ShowOtherRestoreAsync(CancellationToken cancellationToken)
    {
        try
        {
            var restores = await tenants.Catalogue.ListRestoresAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
            var state = restores is [{ Note: { IsCancelled: false, Progress: { } progress } }]
                ? $"another node restores the cluster: {progress}"
                : "another node restores the cluster, or an interrupted restore is being removed";
            OnWaiting?.Invoke(state);
            LogSometimes(state);
        }
        catch (RaftKvException e)
        {
            LogSometimes(e.Message);
        }
    }

    /// <summary>Returns null if the cluster does not answer.</summary>
    private async Task<InitialRestoreState?> FindStateAsync(CancellationToken cancellationToken)
    {
        try
        {
            // Both outcomes are final, so a later start needs no other node to learn them.
            var known = await _records.ReadInitialRestoreAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
            return known is InitialRestoreState.Done or InitialRestoreState.Skipped
                ? known : await _records.DecideInitialRestoreAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException e)
        {
            OnWaiting?.Invoke("this node waits for the cluster, to learn whether it is restored");
            LogSometimes(e.Message);
            return null;
        }
    }

    private async Task AttemptAsync(CancellationToken cancellationToken)
    {
        try
        {
            using var backup = await ChooseAsync(cancellationToken).ConfigureAwait(false);
            _chosen = backup;
            foreach (var tenant in backup.Tenants)
                await _records.DropBeforeInitialRestoreAsync(tenant, cancellationToken).ConfigureAwait(false);
            // The choice has refused an incomplete backup, unless RestoreAt names it.
            var options = new RestoreOptions { IsInitial = true, AllowIncomplete = true, Progress = this };
            var report = await backup.RestoreAsync([], stream => backups.RestoreAsync(stream, options, cancellationToken)).ConfigureAwait(false);
            var (time, notices) = (TimeText.Of(report.Time), string.Concat(report.Notices.Select(notice => $" {notice}")));
            LogRestored(logger, path, time, notices);
        }
        catch (Exception e) when (ChosenBackup.IsUnreadable(e))
        {
            _failure = e;
            await _clock.DelayAsync(FailureDelay, cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException e)
        {
            LogWaiting(logger, path, e.Message);
            if (++_attempts == MaxAttempts)
                _failure = e;
        }
    }

    private async Task<ChosenBackup> ChooseAsync(CancellationToken cancellationToken)
    {
        var directory = await BackupDirectory.OpenAsync(backups.Places.ForReading(path), cancellationToken).ConfigureAwait(false);
        // A node without the option can have archived the new, empty cluster in the same directory.
        var own = await backups.OpenAsync(cancellationToken).ConfigureAwait(false);
        var choice = new BackupChoice(
            directory.With([.. directory.Backups.Where(b => b.Header?.Cluster != own.Cluster)]),
            new RestoreOptions { At = node.RestoreAt, FromCluster = node.RestoreFromCluster },
            nameof(RaftKvOptions.RestoreAt),
            nameof(RaftKvOptions.RestoreFromCluster));
        return await choice.OpenAsync(own.Master, cancellationToken).ConfigureAwait(false);
    }

    private void LogSometimes(string state)
    {
        if (_clock.GetElapsedTime(_logged) < LogInterval)
            return;
        _logged = _clock.GetTimestamp();
        LogWaiting(logger, path, state);
    }

    [LoggerMessage(360, LogLevel.Warning,
        "nothing is restored from {path}, because the cluster already had data; remove RestoreFrom, or start all nodes with it and without data")]
    private static partial void LogSkipped(ILogger logger, string path);

    [LoggerMessage(361, LogLevel.Information, "the start waits for the restore from {path}: {state}")]
    private static partial void LogWaiting(ILogger logger, string path, string state);

    [LoggerMessage(362, LogLevel.Information, "the cluster is restored from {path} as of {time}.{notices}")]
    private static partial void LogRestored(ILogger logger, string path, string time, string notices);
}
