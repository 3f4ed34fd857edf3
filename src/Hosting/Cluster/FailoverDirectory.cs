using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>Reads and writes the changes of the groups' leaders in the catalogue. Works on any node. Thread-safe.</summary>
/// <param name="catalogue">The cluster's catalogue.</param>
/// <param name="nameOf">Returns the name of a node.</param>
internal sealed class FailoverDirectory(Catalogue catalogue, Func<ulong, string> nameOf)
{
    /// <summary>Maximum number of changes in a list.</summary>
    public const int MaxListed = FailoverLedger.MaxRecent;

    private static readonly byte[] Key = "failovers"u8.ToArray();

    /// <summary>Returns the newest changes, the latest one first.</summary>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    public async Task<FailoverList> ListAsync(int limit, CancellationToken cancellationToken = default)
    {
        var (ledger, _) = await ReadAsync(cancellationToken).ConfigureAwait(false);
        return new FailoverList(
            [.. ledger.Recent.OrderByDescending(f => f.At).Take(limit).Select(f => FailoverDescription.Of(f, nameOf))],
            ledger.Recent.Count > limit);
    }

    /// <summary>Compares the time without writes with a target.</summary>
    /// <param name="target">Percentage above 0 and below 100.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    public async Task<AvailabilityReport> ReportAsync(double target, CancellationToken cancellationToken = default)
    {
        var (ledger, _) = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var time = catalogue.Executor.TimeOf(NodeConfiguration.MetaGroup);
        return AvailabilityReport.Of(
            ledger, await catalogue.ListGroupsAsync(cancellationToken).ConfigureAwait(false), target,
            DateTimeOffset.FromUnixTimeMilliseconds(time.ToWall(time.Now)));
    }

    /// <summary>Writes those changes that the catalogue does not contain yet. Can be repeated after any failure.</summary>
    /// <param name="changes">Changes of any groups.</param>
    /// <param name="isRemoved">See <see cref="FailoverLedger.With"/>.</param>
    /// <param name="cancellationToken">Ends the attempts.</param>
    public Task AddAsync(IReadOnlyList<FailoverRecord> changes, Func<uint, bool> isRemoved, CancellationToken cancellationToken)
    {
        return catalogue.UpdateAsync(PrepareAsync, cancellationToken);

        async Task PrepareAsync(CatalogueUpdate update)
        {
            var (ledger, revision) = await ReadAsync(cancellationToken).ConfigureAwait(false);
            var next = ledger.With(changes, isRemoved);
            if (!ReferenceEquals(next, ledger))
                update.Require(Key, revision).Put(Key, next.Write());
        }
    }

    private async Task<(FailoverLedger Ledger, ulong Revision)> ReadAsync(CancellationToken cancellationToken) =>
        await catalogue.ReadAsync(Key, FailoverLedger.Read, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Record, entry.Revision)
            : (FailoverLedger.Empty, 0);
}
