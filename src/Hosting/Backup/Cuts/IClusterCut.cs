using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Opens consistent cuts through all groups of the cluster.</summary>
internal interface IClusterCuts
{
    /// <summary>Opens a cut. Clients' writes wait for some milliseconds meanwhile. Several cuts can be open at the same time.</summary>
    /// <exception cref="CutException">The cut is not possible, for example because a group has no leader.</exception>
    Task<IClusterCut> OpenAsync(CancellationToken cancellationToken);
}

/// <summary>
/// The data of all tenants as of one moment. Clients go on writing while it is read. Contains keys with values and expiry times only: no
/// locks, no leases or keys bound to them, no sessions, and transactions with all of their writes or none. Partitions can be read at the
/// same time; the pages of one partition follow each other.
/// </summary>
internal interface IClusterCut : IAsyncDisposable
{
    /// <summary>Number of the cut. Never used twice in a cluster, and never 0.</summary>
    ulong Id { get; }

    /// <summary>Wall clock at the moment of the cut.</summary>
    DateTimeOffset Time { get; }

    /// <summary>The moment by the cluster's time: see <see cref="BackupHeader.ClusterTime"/>.</summary>
    DateTimeOffset ClusterTime { get; }

    /// <summary>Time for which clients' writes waited at most, without the last message to the leaders.</summary>
    TimeSpan Pause { get; }

    /// <summary>Highest feature level that a group had at the cut.</summary>
    int Level { get; }

    /// <summary>Upper bound for the revisions of all tenants, also of dropped ones and of lost partitions.</summary>
    ulong HighestRevision { get; }

    /// <summary>The default tenant first, then all tenants and databases, by name.</summary>
    IReadOnlyList<CutTenant> Tenants { get; }

    /// <summary>
    /// Appends the next records of a partition to <paramref name="into"/>, in the format of <c>TransferredRecords</c> and in the order of
    /// their keys: first the user keys, then the elements of large collections, also those to which no key refers. A page has at least one record
    /// unless it is the last one, and exceeds <paramref name="maxBytes"/> by at most one record.
    /// </summary>
    /// <param name="partition">A partition of <see cref="Tenants"/>.</param>
    /// <param name="cursor">Position in the partition, which the call moves. A failed call can be repeated.</param>
    /// <param name="into">Gets the records, behind the bytes that it already has.</param>
    /// <param name="maxBytes">Approximate length of the page.</param>
    /// <param name="cancellationToken">Ends the call. The cut stays open.</param>
    /// <exception cref="CutException">The cut has ended, for example because a disk is nearly full. Start with another one.</exception>
    ValueTask<CutPage> ReadAsync(uint partition, CutCursor cursor, PooledBuffer into, int maxBytes, CancellationToken cancellationToken);

    /// <summary>
    /// Returns the digest of the keys and elements that all pages of a partition must have, from the indexes of its group. Null if that group's
    /// feature level is too low.
    /// </summary>
    /// <exception cref="CutException">The cut has ended.</exception>
    ValueTask<KeysDigest?> SummarizeAsync(uint partition, CancellationToken cancellationToken);

    /// <summary>
    /// Keeps the keys of this cut in memory after it is disposed, so that a later cut can return the changes since this one. Call it once
    /// the data is stored.
    /// </summary>
    /// <param name="instead">An earlier cut whose keys are no longer needed; 0 for none.</param>
    void KeepKeys(ulong instead);

    /// <summary>Frees the kept keys of an earlier cut when this one is disposed, and keeps none.</summary>
    void ForgetKeys(ulong earlier);
}

/// <summary>A tenant or one of its databases.</summary>
/// <param name="Name">Name in the catalogue: <c>default</c>, <c>orders</c>, or <c>orders:ID:NUMBER</c> for a database.</param>
/// <param name="Record">Settings and shape; null for the default tenant without settings.</param>
/// <param name="Partitions">The tenant's partitions, in the order of <paramref name="Record"/>.</param>
internal sealed record CutTenant(string Name, TenantRecord? Record, IReadOnlyList<CutPartition> Partitions)
{
    /// <summary>Tokens with a name and a role. <see cref="Record"/> has the others.</summary>
    public IReadOnlyList<HashedToken> Tokens { get; init; } = [];

    /// <summary>The groups with which partitions were lost.</summary>
    public IEnumerable<uint> LostGroups => Partitions.Select(p => p.LostGroup).Where(group => group != 0);
}

/// <summary>A partition as of the cut.</summary>
/// <param name="Number">Number of the partition in the cluster; 0 for the default tenant.</param>
/// <param name="Revision">Last revision. All revisions of records, and all fencing tokens, are at most this.</param>
/// <param name="LogTime">Log time in milliseconds since the Unix epoch. Expiry times are relative to it.</param>
/// <param name="Keys">Number of keys, including those that <see cref="IClusterCut.ReadAsync"/> leaves out.</param>
/// <param name="Bytes">Bytes of these keys, their values, and the elements of large collections.</param>
/// <param name="Guards">Guards, in the format of <c>PartitionGuards</c>.</param>
internal sealed record CutPartition(uint Number, ulong Revision, long LogTime, long Keys, long Bytes, byte[] Guards)
{
    /// <summary>Memory of the indexes of these keys and elements; 0 below feature level 7.</summary>
    public (long Keys, long Elements) IndexBytes { get; init; }

    /// <summary>Milliseconds by which the group's date is ahead of its log time.</summary>
    public long WallLead { get; init; }

    /// <summary>Hash of the group's state on the replicas that are read; 0 below feature level 5.</summary>
    public ulong StateHash { get; init; }

    /// <summary>The group of the partition if that is given up, so that the cut has no records of it; otherwise 0.</summary>
    public uint LostGroup { get; init; }
}

/// <summary>A cut whose keys are kept: see <see cref="IClusterCut.KeepKeys"/>.</summary>
/// <param name="Id">Its number.</param>
/// <param name="Partitions">
/// The partitions that its tenants had, each with its <see cref="CutPartition.StateHash"/>. A restore fills others before a tenant has them: their
/// groups know the changes since the cut, but no request has read their records.
/// </param>
internal sealed record EarlierCut(ulong Id, IReadOnlyDictionary<uint, ulong> Partitions)
{
    public EarlierCut(IClusterCut cut)
        : this(cut.Id, cut.Tenants.SelectMany(t => t.Partitions).ToDictionary(p => p.Number, p => p.StateHash))
    {
    }
}

/// <summary>Position in a partition of a cut.</summary>
/// <param name="since">An earlier cut, to read only changes since then; null to read all records.</param>
internal sealed class CutCursor(EarlierCut? since = null)
{
    public EarlierCut? Since { get; } = since;

    /// <summary>True once all user keys were read.</summary>
    public bool IsAtElements { get; set; }

    /// <summary>Last key that was read; null at the beginning of the user keys, and of the elements.</summary>
    public byte[]? Behind { get; set; }
}

/// <summary>Result of <see cref="IClusterCut.ReadAsync"/>.</summary>
internal enum CutPage
{
    /// <summary>There may be more records.</summary>
    More,

    /// <summary>The partition has no more records.</summary>
    Last,

    /// <summary>
    /// The changes since the earlier cut are not known. Nothing was appended. Drop the changes that were read from this partition, and read
    /// all of its records with another cursor.
    /// </summary>
    ChangesUnknown,
}

/// <summary>A cut is not possible or has ended. The message says why in one sentence, for operators.</summary>
internal sealed class CutException(string message) : RaftKvException(message);
