using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Restores tenants from a backup:
/// 1. It plans where the data fits, records the restore in the catalogue, and creates partitions that no tenant has yet.
/// 2. It loads all records, and compares the groups' receipts with them.
/// 3. It activates the partitions, with revisions above all that the backup and the cluster have given.
/// 4. One entry of the catalogue makes all tenants visible. This is the commit point.
/// 5. It activates the default tenant, whose partition always exists. Tenants that are replaced take the records of the new partitions.
/// Before step 4, a failure removes everything. If this node stops, the leader of the meta group removes or completes the restore
/// (<see cref="RestoreKeeper"/>).
/// </summary>
/// <remarks>It does not write like a client: that would change revisions and expiry times, meet quotas, and show half of a tenant.</remarks>
internal sealed class ClusterRestore(IOperationExecutor executor, TenantParts tenants, TimeSpan timeout)
{
    /// <summary>Number of partitions that are created, compared or activated at a time.</summary>
    private const int PartitionsAtATime = 16;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>Time for which this node tries to remove a failed restore before it leaves that to the leader of the meta group.</summary>
    private static readonly TimeSpan EndTime = TimeSpan.FromSeconds(10);

    /// <summary>Time between two plans. All replicas free the memory of a tenant that was just dropped in it.</summary>
    private static readonly TimeSpan PlanningPause = TimeSpan.FromSeconds(2);

    private readonly RestoreParts _parts = new(tenants);
    private readonly ClientClock _clock = ClientClock.Of(executor);

    /// <summary>Key of encrypted backups; null if there is none.</summary>
    public MasterKey? Master { get; init; }

    /// <summary>The budget from which the restore borrows its buffers; null for none.</summary>
    public MemoryBudget? Memory { get; init; }

    /// <summary>Asks the nodes for their room; null to place the partitions regardless of their sizes.</summary>
    public Func<CancellationToken, Task<ClusterRoom?>>? MeasureRoom { get; init; }

    /// <summary>Time for which a group may be without a leader before the restore fails.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>Restores tenants from a stream with a full backup.</summary>
    /// <exception cref="RestoreException">The backup is damaged or does not fit, or a group did not answer. Nothing was restored.</exception>
    /// <exception cref="TenantExistsException">A tenant exists. Nothing was restored.</exception>
    public async Task<RestoreReport> RunAsync(Stream backup, RestoreOptions options, CancellationToken cancellationToken)
    {
        try
        {
            using var reader = await BackupReader.OpenAsync(backup, "the backup", Master, cancellationToken).ConfigureAwait(false);
            if (reader.Header.Previous is not null)
                throw new RestoreException("The backup has only the changes since an earlier one. Restore the directory with both.");
            return await RunAsync(reader, options, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is InvalidDataException or MasterKeyException)
        {
            throw new RestoreException($"{char.ToUpperInvariant(e.Message[0])}{e.Message[1..].TrimEnd('.')}. Nothing was restored.");
        }
    }

    private async Task<RestoreReport> RunAsync(BackupReader backup, RestoreOptions options, CancellationToken cancellationToken)
    {
        var plan = RestorePlan.Create(backup.Tenants, options);
        if (!options.AcceptsLossOf(backup.Header) && ChosenBackup.IncompleteOf([.. plan.Select(p => p.Source)]).FirstOrDefault() is { } incomplete)
        {
            throw new RestoreException($"The backup lacks keys of tenant {incomplete}, whose group was given up. To restore the remaining keys, "
                + $"name its file with --at '{TimeText.Exact(backup.Header.Time)}', or set RestoreOptions.AllowIncomplete "
                + "(allowIncomplete=true over HTTP). Nothing was restored.");
        }

        var size = RestoreSize.Announced(backup.Header, backup.Tenants, [.. plan.Select(p => p.Source)]);
        var reporter = new RestoreReporter(options.Progress, size, _clock);
        var withholdsTokens = options is { Renames: true, CopyTokens: false };
        var planned = plan.Select(p => withholdsTokens ? p.Target.WithoutTokens() : p.Target)
            .Select(target => TenantOrigins.WithOrigin(target, backup.Header.Cluster, options)).ToList();
        var restore = await BeginAfterMovesAsync(planned, backup.Header, options, reporter, cancellationToken).ConfigureAwait(false);
        var renewal = new RestoreRenewal(_parts.Records, restore, reporter, _clock, cancellationToken);
        await using var renewing = renewal.ConfigureAwait(false);
        using var buffers = new ImportBuffers(Memory);
        var sharesTime = options.SharesTime(backup.Header);
        var requests = new ImportRequests(executor, timeout, Patience, reporter) { SharesTime = sharesTime, WindowBytes = buffers.WindowBytes };
        var (loads, isCommitting, leftOut) = (new List<TenantLoad>(), false, (IReadOnlyList<string>)[]);
        var revisions = new RestoreRevisions(tenants, restore);
        var isCommitted = default(bool?);
        using var loading = CancellationTokenSource.CreateLinkedTokenSource(renewal.Token);
        try
        {
            loads.AddRange(restore.Tenants.Select(target => new TenantLoad(
                plan.FirstOrDefault(p => (p.Target.Tenant, p.Target.Database) == (target.Tenant, target.Database)).Source
                    ?? new BackupTenant { Name = target.Name, Partitions = [] },
                target,
                executor.FeatureLevel,
                buffers,
                route => new PartitionImport(requests, route, restore.Order, backup.Header.Time.ToUnixTimeMilliseconds()))));
            if (loads.Exists(static load => load.Guards.Any(static guards => guards.Sets.Count > 0)))
                await RequireLevelAsync(PartitionGuards.SetsLevel, "The guarded record sets need", reporter, renewal.Token).ConfigureAwait(false);
            await LoadAsync(backup, loads, revisions, options, reporter, loading.Token).ConfigureAwait(false);
            var last = await ActivateAsync(loads, backup, revisions, options, reporter, renewal.Token).ConfigureAwait(false);
            // A renewal would delay the commit.
            await renewal.StopAsync().ConfigureAwait(false);
            isCommitting = true;
            leftOut = await RepeatAsync(
                () => _parts.Commit.CommitRestoreAsync(restore, last, EncodeDefault(loads, restore, last), cancellationToken),
                reporter,
                cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // Parts can still be under way.
            loading.Cancel();
            await renewal.StopAsync().ConfigureAwait(false);
            isCommitted = await TryEndAsync(restore).ConfigureAwait(false);
            if (isCommitted is null && isCommitting)
                throw new OutcomeUnknownException(
                    "It is not known whether the restore was completed. "
                    + (restore.Note.Replaced is null ? "The list of tenants shows it in a minute." : "Look at the data in a minute, or repeat it."),
                    default);
            if (isCommitted != true)
            {
                if (renewal.IsLost && e is OperationCanceledException)
                    throw new RestoreException("The cluster has ended the restore, because it did not hear of it in time. Nothing was restored.");
                throw;
            }
        }
        finally
        {
            loads.ForEach(load => load.Dispose());
        }

        // The caller cannot cancel the first attempt, because requests wait until the switch is complete.
        if ((isCommitted ?? await TryEndAsync(restore).ConfigureAwait(false)) is null && restore.Note.Replaced is not null)
            await SwitchAsync(restore, reporter, cancellationToken).ConfigureAwait(false);
        return new RestoreReport
        {
            Time = backup.Header.Time,
            Tenants =
            [
                .. loads.GroupBy(load => load.Target.Tenant).Select(tenant => new RestoredTenantReport
                {
                    Name = tenant.Key, Keys = tenant.Sum(t => t.Keys), Bytes = tenant.Sum(t => t.Bytes), Digest = DigestOf(tenant).ToString(),
                }),
            ],
            Notices =
            [
                .. restore.Namesakes.Notices,
                .. revisions.Notices,
                .. loads.Where(load => load.Source.Partitions.Any(p => p.IsLost)).Select(load => load.Target.Tenant).Distinct()
                    .Select(name => $"Tenant {name} lacks the keys of a group that was given up before the backup."),
                .. (restore.Note.Replaced ?? []).Where(p => p.Number == 0 && p.Group != executor.DefaultRoute.Group)
                    .Select(_ => $"The default tenant serves its keys when group {executor.DefaultRoute.Group} is removed."),
                .. loads.SelectMany(load => RestorePlan.FindMisfits(load.Source, load.Target, restore.GroupCount)),
                .. loads.Where(load => load.Target.Database == 0 && load.Target.Name != load.Source.Name && load.Imports.Any(i => i.HasQueues))
                    .Select(load => $"Tenant {load.Target.Name} has a copy of the queues of {load.Source.Name}. Workers for all tenants "
                        + "handle these messages too, unless their TenantFilter leaves the tenant out."),
                .. RestorePlan.DescribeTokens(restore.Tenants, leftOut, withholdsTokens ? plan.Select(p => p.Target) : []),
            ],
        };
    }

    private async Task<BegunRestore> BeginAsync(
        IReadOnlyList<RestoredTenant> planned, BackupHeader backup, RestoreOptions options, RestoreReporter reporter,
        CancellationToken cancellationToken)
    {
        var (targets, namesakes, isWhole) = (planned, Namesakes.None, options.Tenants.Count == 0 && !backup.IsPartial);
        if (planned.Any(tenant => tenant.Record.MaxElements != 0))
            await RequireLevelAsync(PartitionQuota.ElementsLevel, "A quota of elements needs", reporter, cancellationToken).ConfigureAwait(false);
        if (options.Replace)
        {
            await RequireLevelAsync(FeatureLevel.Of(CommandKind.Replace), "A restore that replaces tenants needs", reporter, cancellationToken)
                .ConfigureAwait(false);
            TenantOrigins origins;
            do
            {
                origins = await TenantOrigins.ReadAsync(tenants.Catalogue, cancellationToken).ConfigureAwait(false);
                namesakes = origins.FindNamesakes(planned, backup.Cluster, options);
                targets = await _parts.Replacements.MatchPresentAsync(namesakes.Filter(planned), cancellationToken).ConfigureAwait(false);
            }
            while (!origins.KnowsAll(targets));
            targets = [.. targets.Select(tenant => origins.WithoutOwnTokens(tenant, backup.Cluster))];
        }

        try
        {
            return await PlaceAndRecordAsync(targets, isWhole, options, reporter, cancellationToken).ConfigureAwait(false) with
            {
                IsInitial = options.IsInitial,
                Ancestor = isWhole ? backup.Cluster : null,
                Namesakes = namesakes,
            };
        }
        catch (TenantExistsException) when (options.Replace)
        {
            // A service has created the tenant since the match.
            return await BeginAsync(planned, backup, options, reporter, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<BegunRestore> PlaceAndRecordAsync(
        IReadOnlyList<RestoredTenant> targets, bool isWhole, RestoreOptions options, RestoreReporter reporter, CancellationToken cancellationToken)
    {
        for (var (began, shortfalls) = (_clock.GetTimestamp(), 0); ;)
        {
            var placement = (MeasureRoom is null ? null : await MeasureRoom(cancellationToken).ConfigureAwait(false)) is not { } room ? null
                // The founders of a new cluster take their groups when they arrive.
                : new RestorePlacement(room, executor.FeatureLevel, isWhole,
                    isSettled: !room.IsMoving && (!options.IsInitial || room.Connected.Count == room.Members.Members.Count),
                    canWait: _clock.GetElapsedTime(began) < Patience);
            try
            {
                return await _parts.Records.BeginRestoreAsync(targets, placement, cancellationToken).ConfigureAwait(false);
            }
            catch (NoRoomException e)
            {
                if (e.IsShortfall && ++shortfalls > 1)
                    throw new RestoreException(e.Message);
                if (!e.IsShortfall)
                    reporter.ReportObstacle(e.Message);
                await _clock.DelayAsync(PlanningPause, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Waits until the replaced tenants serve the restored data. A write before that moment is lost with the old data.</summary>
    private async Task SwitchAsync(BegunRestore restore, RestoreReporter reporter, CancellationToken cancellationToken)
    {
        try
        {
            await RepeatAsync(() => _parts.Records.EndRestoreAsync(restore.Note.Key, cancellationToken), reporter, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException or ObjectDisposedException)
        {
            throw new OutcomeUnknownException(
                $"The restore is committed, and the cluster switches to the restored data as soon as its groups answer. {e.Message}", default);
        }
    }

    private async Task LoadAsync(
        BackupReader backup, List<TenantLoad> loads, RestoreRevisions revisions, RestoreOptions options, RestoreReporter reporter,
        CancellationToken cancellationToken)
    {
        var imports = loads.SelectMany(load => load.Imports).ToList();
        await ForEachAsync(imports, import => import.BeginAsync(cancellationToken)).ConfigureAwait(false);
        // A group that has just started raises its revisions before its first write.
        var revision = await RepeatAsync(() => revisions.ChooseForReplacedKeysAsync(backup, cancellationToken), reporter, cancellationToken)
            .ConfigureAwait(false);
        foreach (var import in loads.Where(load => load.Target.Replaced is not null).SelectMany(load => load.Imports))
            import.Revision = revision;

        var sources = loads.SelectMany(load => load.Source.Partitions.Select(p => (Load: load, Partition: p))).ToDictionary(s => s.Partition.Number);
        var (latest, partition, read, firstRead) = (default(TenantLoad), 0U, 0L, default(long?));
        while (await backup.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            if (!sources.TryGetValue(backup.Partition, out var source))
                continue;
            // The wait for the increments of a chain must not let the records exceed their rate afterwards.
            firstRead ??= _clock.GetTimestamp();
            if (executor.FeatureLevel < FeatureLevel.Current
                && RestorePlan.FindNewestKind(backup.Records.Span, backup.Header.Needs) is var (kind, level))
                await RequireLevelAsync(
                    level,
                    $"Tenant {TenantDatabase.TenantOf(source.Load.Source.Name)} has {RestorePlan.Describe(kind)}, which need",
                    reporter,
                    cancellationToken).ConfigureAwait(false);
            if (backup.Partition != partition)
                latest?.EndPartition();
            if (latest is not null && latest != source.Load)
                await latest.SendAsync(cancellationToken).ConfigureAwait(false);
            (latest, partition) = (source.Load, backup.Partition);
            var (keys, bytes) = (latest.Keys, latest.Bytes);
            var added = await latest.AddAsync(backup.Records, source.Partition, cancellationToken).ConfigureAwait(false);
            reporter.AddLoaded(added, latest.Keys - keys, latest.Bytes - bytes);
            read += backup.Records.Length;
            var due = TimeSpan.FromSeconds(options.MaxBytesPerSecond == 0 ? 0 : read / (double)options.MaxBytesPerSecond);
            if (due - _clock.GetElapsedTime(firstRead.Value) is var early && early > TimeSpan.Zero)
                await _clock.DelayAsync(early, cancellationToken).ConfigureAwait(false);
        }

        latest?.EndPartition();
        if (latest is not null)
            await latest.SendAsync(cancellationToken).ConfigureAwait(false);
        reporter.BeginComparing();
        await ForEachAsync(imports, import => import.CompleteAsync(cancellationToken), AtATime(options, backup)).ConfigureAwait(false);
        reporter.BeginCompleting();
    }

    /// <summary>Refuses what the cluster cannot do yet. Waits for a cluster without a level: a new one gets it within seconds.</summary>
    private async Task RequireLevelAsync(int level, string need, RestoreReporter reporter, CancellationToken cancellationToken)
    {
        for (var until = executor.Now + (Patience.Ticks * TimeSpan.NanosecondsPerTick); executor.FeatureLevel is var present && present < level;)
        {
            var reason = $"{need} feature level {level}, and the cluster has level {present}. {ImportRequests.HowLevelRises}";
            if (present != FeatureLevel.First || executor.Now >= until)
                throw new RestoreException($"{reason} Nothing was restored.");
            reporter.ReportObstacle(reason);
            // The wait is short, because listeners log only some of the reports. A simulation has no gate.
            var raised = tenants.Clients.Context?.Level?.WaitAsync(() => executor.FeatureLevel != present, RetryInterval, cancellationToken);
            await (raised ?? _clock.DelayAsync(RetryInterval, cancellationToken)).ConfigureAwait(false);
        }
    }

    /// <summary>Activates all partitions but the default one. Returns the revision above which the new tenants begin.</summary>
    private async Task<ulong> ActivateAsync(
        List<TenantLoad> loads, BackupReader backup, RestoreRevisions revisions, RestoreOptions options, RestoreReporter reporter,
        CancellationToken cancellationToken)
    {
        var last = await RepeatAsync(() => revisions.ChooseForNewWritesAsync(backup, cancellationToken), reporter, cancellationToken)
            .ConfigureAwait(false);
        if (loads.Exists(load => load.Imports.Any(import => import.HasQueues) && !revisions.EndsDeliveries(load.Source, last)))
        {
            await RequireLevelAsync(RevisionClock.Level, "Queues of a recently restored or recovered cluster need", reporter, cancellationToken)
                .ConfigureAwait(false);
        }

        if (backup.Header.Needs >= FeatureLevel.Of(CommandKind.RestoreDates))
        {
            await ForEachAsync(
                loads.SelectMany(load => load.Imports),
                import => import.RestoreDatesAsync(last, cancellationToken),
                AtATime(options, backup)).ConfigureAwait(false);
        }

        var parts = loads.Where(load => !load.Target.IsDefault).SelectMany(load => load.Imports.Select((import, i) => (load, import, i)));
        await ForEachAsync(
            parts, part => part.import.ActivateAsync(last, part.load.QuotaOf(part.i), part.load.Guards[part.i], cancellationToken))
            .ConfigureAwait(false);
        return await RepeatAsync(() => revisions.AreReplacedKeysNewestAsync(cancellationToken), reporter, cancellationToken).ConfigureAwait(false)
            ? last
            : throw new RestoreException(
                "A tenant that is replaced has overtaken the revisions of its restored keys, because its group has restarted or is very busy. "
                + "Nothing was restored. Repeat the restore.");
    }

    /// <summary>Returns the command that activates the default tenant; null if it is not restored.</summary>
    private static byte[]? EncodeDefault(List<TenantLoad> loads, BegunRestore restore, ulong lastRevision)
    {
        if (loads.Find(load => load.Target.IsDefault) is not { } load)
            return null;
        using var command = new PooledBuffer();
        ActivateCommand.Encode(command, restore.Order, lastRevision, default, load.Guards[0]);
        return command.Span.ToArray();
    }

    private static int AtATime(RestoreOptions options, BackupReader backup) => options.SharesTime(backup.Header) ? 1 : PartitionsAtATime;

    /// <summary>Runs an action for several partitions at a time. After a failure, no further one begins.</summary>
    private static Task ForEachAsync<T>(IEnumerable<T> items, Func<T, Task> run, int atATime = PartitionsAtATime)
    {
        var left = new ConcurrentQueue<T>(items);
        return Task.WhenAll(Enumerable.Range(0, atATime).Select(async _ =>
        {
            while (left.TryDequeue(out var item))
            {
                try
                {
                    await run(item).ConfigureAwait(false);
                }
                catch
                {
                    left.Clear();
                    throw;
                }
            }
        }));
    }

    private static ContentDigest DigestOf(IEnumerable<TenantLoad> loads)
    {
        var sum = default(ContentDigest);
        foreach (var load in loads)
            sum.Add(load.Digest);
        return sum;
    }

    /// <summary>Begins the restore. The cluster moves partitions by itself, so the wait for a move lasts as long as that makes progress.</summary>
    private async Task<BegunRestore> BeginAfterMovesAsync(
        List<RestoredTenant> planned, BackupHeader backup, RestoreOptions options, RestoreReporter reporter, CancellationToken cancellationToken)
    {
        var names = planned.Select(tenant => tenant.Tenant).ToHashSet();
        for (var progress = 0L; ;)
        {
            try
            {
                return await RepeatAsync(() => BeginAsync(planned, backup, options, reporter, cancellationToken), reporter, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (UnavailableException e) when (e.Cause == UnavailableCause.Maintenance)
            {
                var before = progress;
                if ((progress = await _parts.Replacements.MeasureMovesAsync(names, cancellationToken).ConfigureAwait(false)) == before)
                    throw;
            }
        }
    }

    /// <summary>Repeats a step on the catalogue while the meta group has no leader.</summary>
    private async Task<T> RepeatAsync<T>(Func<Task<T>> step, RestoreReporter reporter, CancellationToken cancellationToken)
    {
        for (var until = executor.Now + (Patience.Ticks * TimeSpan.NanosecondsPerTick); ;)
        {
            try
            {
                return await step().ConfigureAwait(false);
            }
            catch (Exception e) when (e is (UnavailableException or OutcomeUnknownException) && executor.Now < until)
            {
                reporter.ReportObstacle(e.Message);
                await _clock.DelayAsync(RetryInterval, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Removes or completes the restore. Returns whether it was committed; null if that is not known.</summary>
    private async Task<bool?> TryEndAsync(BegunRestore restore)
    {
        using var late = new CancellationTokenSource(EndTime, _clock);
        try
        {
            return await _parts.Records.EndRestoreAsync(restore.Note.Key, late.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException or ObjectDisposedException)
        {
            return null;
        }
    }
}
