namespace RaftKv.Engine.State.Machine;

/// <content>Changes of a stopped group whose only replica continues at a later log index.</content>
public sealed partial class StateMachine
{
    /// <summary>Upper bound of the revisions that the group has given, including those of dropped partitions.</summary>
    public ulong MaxRevision => Applied.Index + _partitions.MaxOffset;

    /// <summary>
    /// Continues at a log index above <see cref="MaxRevision"/>. All partitions then have the index as their revision: with its earlier
    /// offset, the revisions of a restored partition would double.
    /// </summary>
    public void SkipTo(ulong index)
    {
        Invariant.That(index > MaxRevision, $"group {State.Group}: index {index} is not above revision {MaxRevision}");
        _partitions.ClearOffsets(State, index);
        State.CompleteEntry(Applied with { Index = index });
    }
}
