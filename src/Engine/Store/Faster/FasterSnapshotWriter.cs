using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Snapshots;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Writes a received snapshot to new incarnations of the group's spaces. Readers do not see them before
/// <see cref="FasterGroupState.Install"/>. After a crash before the next checkpoint, the manifest does not name them,
/// so their records are garbage.
/// </summary>
internal sealed class FasterSnapshotWriter(FasterStateStore store, FasterGroupState target) : SnapshotDecoder(SnapshotVersions.Known)
{
    // Records are ordered by space, so the last space is the current one.
    private readonly List<StoreSpace> _spaces = [];

    public override void DropOldState() => target.Install([], default);

    protected override void Add(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (_spaces.Count == 0 || _spaces[^1].Name != space)
            _spaces.Add(store.CreateSpace(target.Group, space));
        store.PutRecord(_spaces[^1], key, header, value, hadExpiry: false);
        store.MeasureSpaceIfGrown();
    }

    protected override void Install(AppliedPosition position) => target.Install(_spaces, position);

    protected override void Abandon()
    {
        foreach (var space in _spaces)
            store.DropSpace(space);
    }
}
