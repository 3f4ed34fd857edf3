using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>The vote of one group: group (4), session (8), sequence (8), number of partitions (4), and the partition of each result (4).</summary>
internal sealed record AnnouncedVote(RequestId Id, uint[] Partitions)
{
    /// <summary>Reads at least one vote. The first is that of the transaction's home.</summary>
    /// <exception cref="InvalidDataException">The bytes are not votes.</exception>
    public static List<AnnouncedVote> ReadAll(ByteReader reader)
    {
        var votes = new List<AnnouncedVote>();
        do
        {
            if (!reader.TryReadUInt32(out var group) || !reader.TryReadUInt64(out var session) || !reader.TryReadUInt64(out var sequence)
                || !reader.TryReadUInt32(out var count) || count > reader.Rest.Length / sizeof(uint))
                throw new InvalidDataException("it has sent malformed votes");
            var partitions = new uint[count];
            for (var i = 0; i < count; i++)
                reader.TryReadUInt32(out partitions[i]);
            votes.Add(new(new(group, session, sequence), partitions));
        }
        while (!reader.AtEnd);
        return votes;
    }

    public void WriteTo(PooledBuffer into)
    {
        into.WriteUInt32(Id.Group);
        into.WriteUInt64(Id.Session);
        into.WriteUInt64(Id.Sequence);
        into.WriteUInt32((uint)Partitions.Length);
        Array.ForEach(Partitions, into.WriteUInt32);
    }
}
