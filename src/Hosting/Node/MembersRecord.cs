using System.Text.Json;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Members of the cluster in the meta group's catalogue: key <c>members</c>, as JSON. Missing while the members are the
/// founders and none of them drains.
/// </summary>
/// <remarks>Invariant: each change has the next version: <c>MemberDirectoryTests</c>.</remarks>
/// <param name="Version">1 for the founders. Each change adds 1.</param>
/// <param name="Members">Current members.</param>
/// <param name="Left">Numbers of former members. They are not reused.</param>
internal sealed record MembersRecord(ulong Version, IReadOnlyList<MemberRecord> Members, IReadOnlyList<MemberRecord> Left) : CatalogueObject
{
    /// <summary>Creates a record of the members that a node knows. None of them drains.</summary>
    public static MembersRecord Of(Membership membership) =>
        new(membership.Version, [.. membership.Members.Select(MemberRecord.Of)], [.. membership.FormerMembers.Select(MemberRecord.Of)]);

    /// <summary>Decodes a record.</summary>
    /// <exception cref="JsonException">The value is not a valid record.</exception>
    public static MembersRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, ClusterMessages.Default.MembersRecord, "record of members");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, ClusterMessages.Default.MembersRecord);

    public MemberRecord? Find(string name) => Members.FirstOrDefault(m => m.Name == name);

    /// <summary>Returns the record with a member among the former ones.</summary>
    public MembersRecord Without(MemberRecord member) =>
        this with { Members = [.. Members.Where(m => m.Number != member.Number)], Left = [.. Left, member] };

    /// <summary>Converts the record to the form that nodes use.</summary>
    /// <exception cref="ArgumentException">The record is not valid.</exception>
    public Membership ToMembership() => new(Version, Members.Select(m => m.ToMember()), Left.Select(m => m.ToMember()));
}

/// <summary>A member in the catalogue. Its number is never reused. A member that drains must not vote in any group.</summary>
/// <remarks>
/// <c>CommandsHash</c> is that of its <see cref="JoinRequest"/>; 0 for a founder.
/// <c>EmptiedIncarnation</c> names the data directory of a former member whose replicas had all moved to other nodes; otherwise it is 0.
/// <c>Drains</c> does not prove that: a draining member can be replaced. The number does not name the directory: a cluster that is created
/// again at the same addresses has the same id and the same numbers.
/// <c>WasAbsent</c> is true if the cluster has removed a former member by itself. That node may come back without an operator.
/// </remarks>
internal sealed record MemberRecord(
    ulong Number, string Name, string Address, bool Drains = false, uint CommandsHash = 0, ulong EmptiedIncarnation = 0, bool WasAbsent = false)
    : CatalogueObject
{
    public static MemberRecord Of(Member member) => new(member.Number, member.Name, member.Address);

    public Member ToMember() => new(Number, Name, Address);
}
