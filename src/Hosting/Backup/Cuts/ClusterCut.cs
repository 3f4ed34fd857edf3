using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>An open cut through all groups.</summary>
/// <remarks>
/// Invariant: a group gets only the requests of its feature level at the cut. An earlier program may serve a lower group, and the level of this node
/// can lag behind that of a group (<c>BackupDuringUpgradeTests</c>).
/// </remarks>
internal sealed class ClusterCut : IClusterCut
{
    private static readonly int ElementsLevel = ValueKindTable.LevelOf(ValueKind.Hash), DigestLevel = FeatureLevel.Of(CommandKind.SummarizeCut);

    private readonly CutState _state;
    private readonly CutCatalogue _catalogue;
    private readonly CutTransactions _transactions;
    private (ulong KeptAs, ulong Forgotten) _keys;
    private int _isDisposed;

    private ClusterCut(CutState state, CutCatalogue catalogue, CutTransactions transactions) =>
        (_state, _catalogue, _transactions) = (state, catalogue, transactions);

    /// <inheritdoc/>
    public ulong Id => _state.Id;

    /// <inheritdoc/>
    public DateTimeOffset Time => _state.Time;

    /// <inheritdoc/>
    public DateTimeOffset ClusterTime => _catalogue.Time;

    /// <inheritdoc/>
    public TimeSpan Pause => _state.Pause;

    /// <inheritdoc/>
    public int Level => _catalogue.Level;

    /// <inheritdoc/>
    public ulong HighestRevision => _catalogue.HighestRevision;

    /// <inheritdoc/>
    public IReadOnlyList<CutTenant> Tenants => _catalogue.Tenants;

    /// <summary>Reads the tenants and the transactions of a cut.</summary>
    /// <exception cref="CutException">The cut has to be repeated.</exception>
    public static async Task<ClusterCut> LoadAsync(CutState state, CancellationToken cancellationToken)
    {
        var groups = await state.DescribeAsync(cancellationToken).ConfigureAwait(false);
        var transactions = await CutTransactions.LoadAsync(state, groups, cancellationToken).ConfigureAwait(false);
        return new ClusterCut(state, await CutCatalogue.LoadAsync(state, groups, cancellationToken).ConfigureAwait(false), transactions);
    }

    /// <inheritdoc/>
    public async ValueTask<CutPage> ReadAsync(
        uint partition, CutCursor cursor, PooledBuffer into, int maxBytes, CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(_isDisposed != 0, this);
        // No group serves an empty partition that a restore has taken. It can have had keys at the earlier cut.
        if (_catalogue.GroupOf(partition) is not { } group)
            return cursor.Since is null ? CutPage.Last : CutPage.ChangesUnknown;
        if (cursor.Since is { } since && !since.Partitions.ContainsKey(partition))
            return CutPage.ChangesUnknown;
        for (var length = into.Length; ;)
        {
            var space = new Space(partition, cursor.IsAtElements ? Keyspace.Elements : Keyspace.User);
            using var buffer = new PooledBuffer();
            var page = await _state.ReadAsync(group.Number, space, cursor.Behind, cursor.Since, maxBytes, buffer, cancellationToken)
                .ConfigureAwait(false);
            if (page.AreChangesUnknown)
                return CutPage.ChangesUnknown;
            // Verification cannot find a misplaced record in a backup without digests.
            if (!page.IsInOrder(cursor.IsAtElements, cursor.Behind))
                throw new CutException($"Group {group.Number} has sent malformed or misplaced records of partition {partition}.");
            var (writes, last) = await _transactions.ReadWritesAsync(group.Number, space, page, cursor.Behind, maxBytes, cancellationToken)
                .ConfigureAwait(false);
            CutTransactions.Merge(page, writes, last, group.LogTime, areChanges: cursor.Since is not null, into);
            if (last is null && (cursor.IsAtElements || group.Level < ElementsLevel))
                return CutPage.Last;
            cursor.IsAtElements |= last is null;
            cursor.Behind = last;
            if (into.Length > length)
                return CutPage.More;
        }
    }

    /// <inheritdoc/>
    public async ValueTask<KeysDigest?> SummarizeAsync(uint partition, CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(_isDisposed != 0, this);
        if (_catalogue.GroupOf(partition) is not { } group)
            return Level < DigestLevel ? null : default(KeysDigest);
        if (group.Level < DigestLevel)
            return null;
        var (keys, written) = _transactions.Summarize(group.Number, partition, group.LogTime);
        return written + await _state.SummarizeAsync(group.Number, partition, keys, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public void KeepKeys(ulong instead) => _keys = (Id, instead);

    /// <inheritdoc/>
    public void ForgetKeys(ulong earlier) => _keys = (0, earlier);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
            await _state.EndAsync(_keys.KeptAs, _keys.Forgotten).ConfigureAwait(false);
    }
}
