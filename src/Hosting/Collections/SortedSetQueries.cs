using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Encodes the queries of a sorted set, and reads their answers.</summary>
internal static class SortedSetQueries
{
    public static byte[] Member(byte[] key, byte[] member, PlaceOrder order) => CollectionCommands.Encode(into =>
    {
        SortedSetGetCommand.Encode(into, key, order);
        SortedSetGetCommand.AddMember(into, member);
    });

    /// <summary>Returns null for an absent member.</summary>
    public static MemberPlace? ReadPlace(CollectionAnswer answer)
    {
        var items = new ByteReader(answer.Items);
        return SortedSetGetCommand.ReadPlace(ref items);
    }

    public static List<(byte[] Member, MemberPlace Place)> ReadPage(CollectionAnswer answer)
    {
        var page = new MemberPage(answer.Items);
        var listed = new List<(byte[] Member, MemberPlace Place)>();
        for (var members = page.Members; members.MoveNext();)
        {
            var index = page.FirstIndex + listed.Count;
            var rank = listed is not [.., var (_, previous)] ? page.FirstRank : previous.Score == members.Score ? previous.Rank : index + 1;
            listed.Add((members.Member.ToArray(), new MemberPlace(members.Score, index, rank)));
        }

        return listed;
    }
}
