using System.Text.Json;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Node;

/// <summary>The members that the leaders of the meta group cannot reach: key <c>absences</c> of the catalogue, as JSON.</summary>
internal sealed record AbsencesRecord(IReadOnlyList<Absence> Members) : CatalogueObject
{
    public static AbsencesRecord None { get; } = new([]);

    /// <summary>Decodes a record.</summary>
    /// <exception cref="JsonException">The value is not a valid record.</exception>
    public static AbsencesRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, ClusterMessages.Default.AbsencesRecord, "record of absent members");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, ClusterMessages.Default.AbsencesRecord);

    public Absence? Find(ulong member) => Members.FirstOrDefault(m => m.Number == member);
}

/// <summary>The absence of one member.</summary>
/// <param name="Number">Number of the member.</param>
/// <param name="Ms">Milliseconds in which the meta group has had a leader, and that leader had no connection to the member.</param>
/// <param name="Incarnation">Data directory of the member, for a later leader that has never met it; 0 if none has.</param>
internal sealed record Absence(ulong Number, long Ms = 0, ulong Incarnation = 0) : CatalogueObject;
