using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A command that is undone and runs again in slices.</summary>
public sealed class InterruptedCommandTests
{
    public static TheoryData<CommandKind> Kinds => [.. CommandSample.All.Keys];

    [Theory]
    [MemberData(nameof(Kinds))]
    public void Nothing_shows_where_an_attempt_was_interrupted(CommandKind kind)
    {
        var sample = CommandSample.All[kind];
        using var plain = CommandSample.CreateGroup();
        var expected = Describe(plain, sample.Run(plain));
        var run = new SlicedRun(0);
        do
        {
            run.SliceWork += 1 + (run.SliceWork / 32);
            using var group = CommandSample.CreateGroup();
            sample.Before?.Invoke(group);
            Assert.Equal(expected, Describe(group, run.Run(group, sample)));
        }
        while (run.Slices > (kind == CommandKind.Custom ? 1 : 0));
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public void No_command_waits_for_the_disk_while_it_has_the_store(CommandKind kind)
    {
        var sample = CommandSample.All[kind];
        using var plain = CommandSample.CreateGroup();
        using var fixture = new StoreFixture(OpenCommandTests.Options);
        var counted = new CountedState(fixture.Store.Open(plain.State.Group));
        using var group = CommandSample.CreateGroup(_ => counted);
        sample.Before?.Invoke(group);
        OpenCommandTests.Churn(fixture);
        Assert.True(group.State.MustReadDisk(new Space(CommandSample.Partition, Keyspace.User), "text"u8, out _));
        counted.DiskWaits = 0;
        // The nodes' own rare commands may read one record of the group.
        var allowed = kind.Has(CommandTraits.RunsAtOnce) ? 1 : 0;
        var run = new SlicedRun(1024) { OnPause = () => Assert.InRange(counted.DiskWaits, 0, allowed) };
        Assert.Equal(Describe(plain, sample.Run(plain)), Describe(group, run.Run(group, sample)));
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public void Nothing_shows_which_records_the_page_cache_had(CommandKind kind)
    {
        var sample = CommandSample.All[kind];
        using var plain = CommandSample.CreateGroup();
        var expected = Describe(plain, sample.Run(plain));
        var left = -1;
        for (var cached = 1; left < 0; cached *= 2)
        {
            using var fixture = new StoreFixture(OpenCommandTests.Options);
            using var group = CommandSample.CreateGroup(state => fixture.Store.Open(state.Group));
            sample.Before?.Invoke(group);
            OpenCommandTests.Churn(fixture);
            left = cached;
            fixture.Disk.IsCached = () => --left >= 0;
            Assert.Equal(expected, Describe(group, new SlicedRun(1024).Run(group, sample)));
        }
    }

    /// <summary>A default implementation would bypass the store's own, and the count of work.</summary>
    [Fact]
    public void Every_member_of_a_state_is_passed_on() => Assert.All(
        typeof(SlicedState).GetInterfaceMap(typeof(IGroupState)).TargetMethods, method => Assert.Equal(typeof(SlicedState), method.DeclaringType));

    private static string Describe(CommandDriver group, byte[] result)
    {
        var machine = group.Machine;
        group.Partition = CommandSample.Partition;
        var changes = group.Query(into => WatchCommand.Encode(into, 8, 1 << 20, isWhole: false, []));
        return $"{group.Hash()} {machine.PresentState} {machine.LeaseClock} {machine.PreparedCount} {string.Join(',', machine.GrantedClaims)} "
            + $"{machine.Reader.IsChanging} {Convert.ToHexString(result)} {Convert.ToHexString(changes)}";
    }
}
