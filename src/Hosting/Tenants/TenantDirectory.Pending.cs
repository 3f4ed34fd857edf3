using System.Globalization;
using System.Runtime.ExceptionServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <content>Notes in the catalogue about changes that groups do not know yet.</content>
public sealed partial class TenantDirectory
{
    private static readonly byte[] LastRevision = Encoding.UTF8.GetBytes("last-revision");

    /// <summary>Sends changes to groups that a stopped node has not informed. Several nodes can do this at the same time.</summary>
    internal async Task FinishPendingAsync(CancellationToken cancellationToken)
    {
        ExceptionDispatchInfo? failure = null;
        await foreach (var entry in _catalogue.ScanAsync(TenantChange.Prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            try
            {
                await FinishAsync(entry.Entry.Read(TenantChange.Read), cancellationToken).ConfigureAwait(false);
            }
            catch (RaftKvException e)
            {
                // A group without a leader delays its own tenants only.
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        await UpdateDatabasesAsync(null, cancellationToken).ConfigureAwait(false);
        failure?.Throw();
    }

    /// <summary>
    /// Creates or removes a tenant's partitions in their groups, as the catalogue says, and then removes the note. If the
    /// catalogue has changed meanwhile, it repeats the step, because an older message can have arrived last.
    /// </summary>
    private async Task FinishAsync(TenantChange change, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(change.Tenant);
        ulong? sentRevision = null;
        for (var until = _executor.Now + TenantChecks.Nanoseconds(null, _timeout); ;)
        {
            var note = await _catalogue.GetAsync(change.Key, cancellationToken: cancellationToken).ConfigureAwait(false);
            var entry = await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false);
            var revision = entry?.Revision ?? 0;
            // Another node has completed the change. An older message from here can have arrived after that, and must be corrected.
            if (note is null && (sentRevision is null || sentRevision == revision))
                return;
            var record = entry is { } found && found.Read(TenantRecord.Read) is var read && read.Id == change.Id ? read : null;
            if (record is null)
            {
                // A group without a leader does not keep the names of the tokens in use.
                if (change.IsDrop && !TenantDatabase.IsName(change.Tenant))
                    await RemoveNamedTokensAsync(t => IsOf(t, change.Id), cancellationToken).ConfigureAwait(false);
                await RemoveAsync(change, cancellationToken).ConfigureAwait(false);
            }
            else if (
                !await SetAsync(
                    await ShareQuotaAsync(change.Tenant, record, cancellationToken).ConfigureAwait(false),
                    revision,
                    cancellationToken).ConfigureAwait(false))
            {
                if (_executor.Now >= until)
                    throw new UnavailableException(
                        $"A group has not created its partition of tenant {change.Tenant} within {_timeout.TotalSeconds:0.#} s. "
                        + "The change takes effect later.");
                // A partition has just moved to another group. The catalogue names that group in a moment.
                await _clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
                continue;
            }

            sentRevision = revision;
            if (note is null)
                continue;
            using var batch = _catalogue.CreateBatch().Require(change.Key, note.Value.Revision).Require(key, revision).Delete(change.Key);
            if ((await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded)
                return;
        }
    }

    /// <summary>Creates or updates a tenant's partitions in their groups. Returns false if one of them has moved to another group.</summary>
    private async Task<bool> SetAsync(TenantRecord record, ulong revision, CancellationToken cancellationToken)
    {
        // Read this after the record, so that it includes the tenants that were dropped before this one was created.
        var lastRevision = (await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false)).Value;
        var answers = await Task.WhenAll(record.Partitions.Select(partition =>
            SendChangeAsync(
                partition.Route,
                command => SetPartitionCommand.Encode(command, record.QuotaOf(partition) with { Revision = revision }, lastRevision),
                cancellationToken))).ConfigureAwait(false);
        return answers.All(a => a.Status == ResultStatus.Ok);
    }

    /// <summary>Removes the partitions of a tenant that was dropped.</summary>
    private async Task RemoveAsync(TenantChange change, CancellationToken cancellationToken)
    {
        var moves = new List<PartitionMoveRecord>();
        await foreach (var entry in _catalogue.ScanAsync(PartitionMoveRecord.Prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            if (entry.Entry.Read(PartitionMoveRecord.Read) is var move && move.Owner == change.Id)
                moves.Add(move);
        }

        await RemoveAsync(
            change.Partitions.Select(p => p.Route), moves.SelectMany(m => m.Targets.Concat(m.Leftovers)), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Removes the partitions of a dropped tenant, and records their greatest revision. Later tenants start above it, so
    /// that no fencing token, revision or watch position repeats.
    /// </summary>
    /// <param name="held">Groups and numbers of the partitions.</param>
    /// <param name="targets">Targets of unfinished moves. They can have the partition already. No more can arrive once
    /// the others are removed.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    private async Task RemoveAsync(IEnumerable<PartitionRoute> held, IEnumerable<PartitionRoute> targets, CancellationToken cancellationToken)
    {
        var answers = new List<Answer>();
        foreach (var routes in new[] { held, targets })
        {
            var dropped = routes.Select(route => SendChangeAsync(route, DropPartitionCommand.Encode, cancellationToken));
            answers.AddRange(await Task.WhenAll(dropped).ConfigureAwait(false));
        }

        var last = answers.Max(a => a.Revision);
        while (await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false) is var known && known.Value < last)
            await _catalogue.CompareAndSetAsync(
                LastRevision,
                known.Revision,
                Encoding.UTF8.GetBytes(last.ToString(CultureInfo.InvariantCulture)),
                cancellationToken: cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the greatest revision of all dropped tenants, and the revision of the catalogue's record of it.</summary>
    private async Task<(ulong Value, ulong Revision)> ReadLastRevisionAsync(CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(LastRevision, cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry
            ? (ulong.Parse(entry.Text, CultureInfo.InvariantCulture), entry.Revision)
            : default;

    /// <summary>Sends a change of a whole partition to its group. The answer is Ok, or Moved if the group no longer holds the partition.</summary>
    private async Task<Answer> SendChangeAsync(PartitionRoute route, Action<PooledBuffer> encode, CancellationToken cancellationToken)
    {
        var answer = await SendAsync(route, OperationKind.Write, encode, cancellationToken).ConfigureAwait(false);
        return answer.Status is ResultStatus.Ok or ResultStatus.Moved
            ? answer
            : throw new RaftKvException($"Partition {route.Partition} could not be changed: its group answered {answer.Status}.");
    }
}
