using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Ends restores whose node has stopped or lost its connection, and removes what they have written. Runs on the leader of the meta group.
/// </summary>
/// <remarks>It first marks the restore's record, so a slow restore cannot commit.</remarks>
internal sealed class RestoreKeeper(Catalogue catalogue, RestoreRecords records) : IKeeper
{
    /// <summary>Time in nanoseconds after which a restore that does not renew its record has ended.</summary>
    internal const long Patience = 15_000_000_000;

    /// <summary>The same while requests wait for a replacement. It does no harm if both nodes complete it.</summary>
    private const long SwitchPatience = 500_000_000;

    // Revision of each restore's record, and when this keeper has seen it first. Each leadership gives a restore its time again.
    private readonly Dictionary<uint, (ulong Revision, long Since)> _seen = [];

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged || _seen.Count > 0;

    /// <summary>Ends the restores whose records have not changed for <see cref="Patience"/>.</summary>
    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var restores = await catalogue.ListRestoresAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        foreach (var id in _seen.Keys.Except(restores.Select(r => r.Note.Id)).ToList())
            _seen.Remove(id);
        foreach (var (note, revision) in restores)
        {
            if (!_seen.TryGetValue(note.Id, out var seen) || seen.Revision != revision)
            {
                _seen[note.Id] = (revision, round.Now);
                continue;
            }

            if (round.Now - seen.Since < (note.IsSwitching ? SwitchPatience : Patience))
                continue;
            try
            {
                await records.EndRestoreAsync(note.Key, cancellationToken).ConfigureAwait(false);
            }
            catch (RaftKvException)
            {
                // A group without a leader delays its own restores only. The next check tries again.
            }
        }
    }
}
