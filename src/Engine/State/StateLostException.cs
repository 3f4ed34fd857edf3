namespace RaftKv.Engine.State;

/// <summary>This replica has its log, and lacks the state before the first entry of the log.</summary>
public sealed class StateLostException(uint group) : DivergenceException(
    $"group {group} has no state on this node, because the store was damaged, is missing or needed the room: "
        + "the leader sends the state again");
