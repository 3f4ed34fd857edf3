using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

public sealed class RaisedRevisionTests : IDisposable
{
    private const ulong Date = 1UL << 50;

    private readonly CommandDriver _group = new();

    public RaisedRevisionTests() => _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    public void Dispose() => _group.Dispose();

    [Fact]
    public void A_raise_reaches_present_and_later_partitions_and_lowers_none()
    {
        Create(1, 0);
        Create(2, 2 * Date);
        Raise(Date);
        Raise(1);
        _group.MoveBySnapshot();
        Assert.Equal(Date + 2, _group.OpenSession());
        Create(3, 0);
        Assert.Equal([Date + 4, Date + 5, (2 * Date) + 8, Date + 7], [Put(0), Put(1), Put(2), Put(3)]);
    }

    [Fact]
    public void A_watch_continues_through_a_raise_but_not_from_a_skipped_revision()
    {
        var before = _group.Index;
        Raise(Date);
        Put(0);
        Assert.Equal([ResultStatus.Ok, ResultStatus.Compacted, ResultStatus.Ok], [Watch(before), Watch(before + 1), Watch(Date)]);

        ResultStatus Watch(ulong from) => new CommandResult(_group.Query(into => WatchCommand.Encode(into, from, 1_000, isWhole: false, []))).Status;
    }

    [Fact]
    public void A_client_does_not_get_the_session_of_another_after_a_raise()
    {
        var first = Open();
        Raise(Date + first - 1);
        Assert.NotEqual(first, Open());
        Assert.Equal(2, _group.Machine.SessionCount);

        uint Open() => (uint)_group.Run(into => OpenSessionCommand.EncodeOwned(into, OwnedSession.ForWrites(1))).Revision;
    }

    private void Raise(ulong revision)
    {
        _group.Partition = 0;
        _group.Run(into => RaiseRevisionsCommand.Encode(into, revision));
    }

    private void Create(uint partition, ulong lastRevision)
    {
        _group.Partition = partition;
        _group.Run(into => SetPartitionCommand.Encode(into, default, lastRevision));
    }

    private ulong Put(uint partition)
    {
        _group.Partition = partition;
        return _group.Run(into => PutCommand.Encode(into, "k"u8, "v"u8)).Revision;
    }
}
