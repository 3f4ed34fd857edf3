using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A damaged store can be replaced only if other members have all its groups. Node 1 has two stores.</summary>
public sealed class OnlyReplicaTests
{
    [Theory]
    [InlineData(3, 2, null, null)]
    [InlineData(3, 3, null, null)]
    [InlineData(3, 9, null, 3u)]
    [InlineData(4, 9, 4u, null)]
    public void A_group_needs_one_other_replica_on_a_member(uint group, ulong other, uint? inFirst, uint? inSecond)
    {
        using var directory = Open(members: 3, groups: 4);
        Assert.True(directory.Groups.TryReplace(directory.Groups.Current.With(DataGroup.New(group, 1, [1, other]))));
        Assert.Equal((inFirst, inSecond), (directory.FindGroupWithoutOtherReplica(0), directory.FindGroupWithoutOtherReplica(1)));
        Assert.Equal(inFirst ?? inSecond, directory.FindGroupWithoutOtherReplica());
    }

    [Theory]
    [InlineData(1, NodeConfiguration.MetaGroup)]
    [InlineData(2, null)]
    public void A_single_member_has_the_only_catalogue(int members, uint? group)
    {
        using var directory = Open(members, groups: 1);
        Assert.Equal(group, directory.FindGroupWithoutOtherReplica(0));
    }

    /// <summary>The second store has the data group, and the first one the meta group.</summary>
    [Theory]
    [InlineData("1", "", false)]
    [InlineData("1", "12", false)]
    [InlineData("1", "123", false)]
    [InlineData("2", "12", false)]
    [InlineData("123", "1", false)]
    [InlineData("123", "12", false)]
    [InlineData("123", "2", true)]
    [InlineData("124", "123", true)]
    [InlineData("2", "", true)]
    public void A_node_that_may_be_the_only_voter_cannot_be_repaired(string replicas, string former, bool canBeRepaired)
    {
        static ulong[] Nodes(string digits) => [.. digits.Select(n => (ulong)(n - '0'))];

        using var directory = Open(members: 4, groups: 1);
        Assert.True(directory.Groups.TryReplace(directory.Groups.Current.With(DataGroup.New(1, 1, Nodes(replicas)) with { Former = Nodes(former) })));
        Assert.All([0, 1], store => Assert.Equal(canBeRepaired, directory.FindGroupWithoutOtherReplica(store) is null));
    }

    private static DataDirectory Open(int members, int groups)
    {
        var disk = new MemoryDisk();
        return DataDirectory.Open(disk, disk, Path.GetFullPath("/data"), new DataDirectoryRequest
        {
            Name = "n1", Cluster = 77, Stores = 2, Groups = groups, FreshIncarnation = 9,
            Members = Membership.CreateFirst([.. Enumerable.Range(1, members).Select(i => ($"n{i}", $"n{i}:7001"))]),
        });
    }
}
