using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>How well a node can serve a group, from worst to best.</summary>
internal enum GroupReach : byte
{
    NoLeader = 0,
    ReachesLeader = 1,
    Leads = 2,
}

/// <summary>A group as one node sees it: group (4), reach (1), term (8), log time (8), wall lead (8).</summary>
internal readonly record struct GroupReport(uint Group, GroupReach Reach, ulong Term, GroupTime Time)
{
    /// <summary>No group has this number. Its report has no leader, so version 0.4 ignores it. Its term is the cluster's feature level.</summary>
    public const uint LevelMark = uint.MaxValue;

    /// <exception cref="InvalidDataException">The bytes are not a report.</exception>
    public static GroupReport Read(ref ByteReader reader) =>
        reader.TryReadUInt32(out var group) && reader.TryReadByte(out var reach) && reader.TryReadUInt64(out var term)
        && reader.TryReadInt64(out var now) && reader.TryReadInt64(out var lead)
            ? new(group, (GroupReach)reach, term, new(now, lead))
            : throw new InvalidDataException("it has sent a malformed status");

    public void WriteTo(PooledBuffer into)
    {
        into.WriteUInt32(Group);
        into.WriteByte((byte)Reach);
        into.WriteUInt64(Term);
        into.WriteInt64(Time.Now);
        into.WriteInt64(Time.WallLead);
    }
}
