using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Changes;

/// <summary>The last entry of a <see cref="SavedHistory"/>, with the state hash that covers it and all earlier entries.</summary>
internal readonly record struct HistoryEnd(AppliedPosition Position, ulong Hash);
