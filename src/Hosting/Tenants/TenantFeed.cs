using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Tenants;

/// <summary>
/// Follows a key or a prefix in all tenants, with a watch of each group and one of the catalogue. An idle tenant causes no request. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a tenant is listed after each change of its key. A group can report a partition before the catalogue names it, so each new record
/// lists its tenant too (<c>WorkerPoolTests</c>).
/// A prefix serves subscriptions. Its feed also lists dropped tenants, and collects the changes of a busy group for a moment.
/// </remarks>
internal sealed class TenantFeed(Catalogue catalogue, GroupRequests requests, LevelGate? gate, byte[] key, bool isPrefix)
{
    private const int MaxDropped = 10_000;

    /// <summary>Milliseconds for which the catalogue remembers a drop.</summary>
    private const long DropMemory = 30 * TimeSpan.MillisecondsPerDay;

    private static readonly TimeSpan LongestWait = TimeSpan.FromSeconds(1), RetryPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(50);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, PartitionRoute[]> _routes = [];
    private readonly Dictionary<PartitionRoute, string> _owners = [];
    private readonly Dictionary<uint, string> _problems = [];
    private readonly ChangedNames _changed = new();
    private readonly Queue<string> _dropped = [];
    private readonly long _startedAt = catalogue.Clock.GetTimestamp();

    // Each with the timestamp of its last answer.
    private readonly Dictionary<uint, long> _watchedGroups = [];
    private TaskCompletionSource? _nextChange;

    private TenantRecord DefaultRecord => TenantRecord.CreateDefault().At(catalogue.Executor.DefaultRoute);

    /// <summary>Makes the feeds that begin later list a tenant as dropped.</summary>
    public static void RememberDrop(CatalogueUpdate update, string name) =>
        update.Put((byte[])[.. CatalogueKeys.DroppedPrefix, .. Encoding.UTF8.GetBytes(name)], [], Expiry.After(DropMemory));

    /// <inheritdoc cref="TenantFeeds.ReadAsync"/>
    public async Task<ChangedTenants> ReadAsync(long position, CancellationToken cancellationToken)
    {
        Task change;
        lock (_gate)
        {
            if (Read(position) is { Names.Count: > 0 } page)
                return page;
            change = (_nextChange ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }

        await change.WaitAsync(LongestWait, catalogue.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
            return Read(position);
    }

    /// <summary>Runs until the token fires.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
            await TryAsync(NodeConfiguration.MetaGroup, () => FollowCatalogueAsync(stop), stop).ConfigureAwait(false);
    }

    private ChangedTenants Read(long position)
    {
        var (page, now) = (_changed.ReadAfter(position), catalogue.Clock.GetTimestamp());
        var answeredAt = _watchedGroups.Count == 0 ? _startedAt : _watchedGroups.Min(pair => requests.IsGivenUp(pair.Key) ? now : pair.Value);
        return page with
        {
            Problem = _problems.Values.FirstOrDefault(),
            Silence = catalogue.Clock.GetElapsedTime(answeredAt, now),
            Dropped = [.. page.Names.Where(name => !_routes.ContainsKey(name))],
        };
    }

    private async Task FollowCatalogueAsync(CancellationToken stop)
    {
        await AwaitLevelAsync(stop).ConfigureAwait(false);
        var isListed = false;
        await foreach (var batch in catalogue.WatchAsync(CatalogueKeys.TenantPrefix, stop).ConfigureAwait(false))
        {
            var records = isListed ? [] : await ListAsync(stop).ConfigureAwait(false);
            isListed = true;
            foreach (var change in batch.Changes)
                records[change.Name[CatalogueKeys.TenantPrefix.Length..]] = change.Entry is { } entry ? TenantRecord.Read(entry.Value.Span) : null;
            foreach (var group in SetRecords(records))
                _ = FollowGroupAsync(group, stop);
        }
    }

    private async Task AwaitLevelAsync(CancellationToken stop)
    {
        if (gate is null)
            return;
        var level = FeatureLevel.Of(CommandKind.WatchGroup);
        await gate.WaitAsync(() => gate.IsReached(level) || gate.IsBlocked(level), catalogue.Timeout, stop).ConfigureAwait(false);
        if (!gate.IsReached(level))
            throw new UnavailableException(UnavailableCause.Maintenance,
                $"Workers for all tenants need feature level {level}: {gate.DescribeObstacle(level)}.");
    }

    /// <summary>Returns the records of all tenants, and null for each dropped one that is not listed as such yet.</summary>
    private async Task<Dictionary<string, TenantRecord?>> ListAsync(CancellationToken stop)
    {
        var dropped = !isPrefix ? [] : await catalogue.ScanHeadersAsync(CatalogueKeys.DroppedPrefix, stop)
            .OrderBy(static found => found.Entry.Revision).TakeLast(MaxDropped)
            .Select(static found => Catalogue.Text(found.Key.Span[CatalogueKeys.DroppedPrefix.Length..])).ToListAsync(stop).ConfigureAwait(false);
        Dictionary<string, TenantRecord?> records;
        lock (_gate)
            records = dropped.Except(_dropped).Union(_routes.Keys).ToDictionary(static name => name, static _ => default(TenantRecord));
        records[TenantRecord.Default] = DefaultRecord;
        await foreach (var entry in catalogue.ListTenantsAsync(stop).ConfigureAwait(false))
            records[entry.Name] = entry.Record;
        return records;
    }

    /// <summary>Returns the groups that need a watch. Its first answer lists all their tenants.</summary>
    private HashSet<uint> SetRecords(Dictionary<string, TenantRecord?> records)
    {
        var newGroups = new HashSet<uint>();
        lock (_gate)
        {
            _problems.Remove(NodeConfiguration.MetaGroup);
            foreach (var (name, record) in records.Where(static pair => !TenantDatabase.IsName(pair.Key)))
            {
                _changed.Remove(name);
                if (_routes.Remove(name, out var former))
                    Array.ForEach(former, route => _owners.Remove(route));
                if (record is null)
                {
                    if (isPrefix)
                        MarkDropped(name);
                    continue;
                }

                _routes[name] = [.. record.Partitions.Select(static partition => partition.Route)];
                foreach (var route in _routes[name])
                {
                    _owners[route] = name;
                    if (_watchedGroups.ContainsKey(route.Group))
                        MarkChanged(name);
                    else
                        newGroups.Add(route.Group);
                }
            }

            foreach (var group in newGroups)
                _watchedGroups.Add(group, catalogue.Clock.GetTimestamp());
        }

        return newGroups;
    }

    private async Task FollowGroupAsync(uint group, CancellationToken stop)
    {
        var index = 0UL;
        while (!stop.IsCancellationRequested)
        {
            if (await TryAsync(group, ReadChangesAsync, stop).ConfigureAwait(false))
                continue;
            FollowDefaultTenant(stop);
            if (TryForget(group))
                return;
        }

        async Task ReadChangesAsync()
        {
            var answer = await requests.SendAsync(
                new(group, 0), OperationKind.Read, into => WatchGroupCommand.Encode(into, index, key, isWhole: !isPrefix), stop)
                .ConfigureAwait(false);
            if (answer.Status is not (ResultStatus.Ok or ResultStatus.NotYet))
                throw new UnavailableException(UnavailableCause.Other, $"Group {group} has answered a watch with {answer.Status}.");
            lock (_gate)
            {
                _problems.Remove(group);
                _watchedGroups[group] = catalogue.Clock.GetTimestamp();
                foreach (var partition in WatchGroupCommand.ReadResult(answer.Result, out index))
                {
                    if (_owners.TryGetValue(new(group, partition), out var name))
                        MarkChanged(name);
                }
            }

            // Otherwise each commit would cost a linearizable read in each instance.
            if (isPrefix && answer.Status == ResultStatus.Ok)
                await catalogue.Clock.DelayAsync(CollectTime, stop).ConfigureAwait(false);
        }
    }

    /// <summary>The default tenant gets another group when its lost one is removed, without a change of a tenant's record.</summary>
    private void FollowDefaultTenant(CancellationToken stop)
    {
        lock (_gate)
        {
            if (_owners.ContainsKey(catalogue.Executor.DefaultRoute))
                return;
        }

        foreach (var group in SetRecords(new() { [TenantRecord.Default] = DefaultRecord }))
            _ = FollowGroupAsync(group, stop);
    }

    /// <summary>Ends the watch of a group that has no tenants and may have been removed.</summary>
    private bool TryForget(uint group)
    {
        lock (_gate)
        {
            if (_owners.Keys.Any(route => route.Group == group))
                return false;
            _problems.Remove(group);
            return _watchedGroups.Remove(group);
        }
    }

    /// <summary>Returns false, after a pause, if the requests to a group have failed.</summary>
    private async Task<bool> TryAsync(uint group, Func<Task> read, CancellationToken stop)
    {
        try
        {
            await read().ConfigureAwait(false);
            return true;
        }
#pragma warning disable CA1031 // the readers report the problem
        catch (Exception e)
#pragma warning restore CA1031
        {
            lock (_gate)
            {
                // The workers of other tenants are healthy without a group that is given up.
                if (requests.IsGivenUp(group))
                    _problems.Remove(group);
                else
                    _problems[group] = e.Message;
            }

            await catalogue.Clock.DelayAsync(RetryPause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return false;
        }
    }

    private void MarkDropped(string name)
    {
        MarkChanged(name);
        _dropped.Enqueue(name);
        if (_dropped.Count > MaxDropped && _dropped.Dequeue() is var oldest && !_routes.ContainsKey(oldest))
            _changed.Remove(oldest);
    }

    private void MarkChanged(string name)
    {
        _changed.Add(name);
        _nextChange?.SetResult();
        _nextChange = null;
    }
}
