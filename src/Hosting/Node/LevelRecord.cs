using System.Text.Json;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Feature level of the cluster in the meta group's catalogue: key <c>feature-level</c>, as JSON. Missing while the
/// cluster has the level of its founding.
/// </summary>
/// <remarks>
/// Invariant: groups are raised to the level only after <paramref name="Awaits"/> is empty, so the data directories of
/// all members name at least the level of each group: <c>ClusterUpgradeTests</c>.
/// </remarks>
/// <param name="Level">Feature level of the cluster.</param>
/// <param name="Awaits">Numbers of the members that have not recorded the level in their data directories yet.</param>
internal sealed record LevelRecord(int Level, IReadOnlyList<ulong> Awaits) : CatalogueObject
{
    /// <summary>Decodes a record.</summary>
    /// <exception cref="JsonException">The value is not a valid record.</exception>
    public static LevelRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, ClusterMessages.Default.LevelRecord, "record of the feature level");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, ClusterMessages.Default.LevelRecord);
}
