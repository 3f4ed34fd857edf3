namespace RaftKv.Engine.Store;

/// <summary>A live record in a damaged part of the store's log.</summary>
public sealed record LostRecord(uint Group, Space Space, ReadOnlyMemory<byte> Key, ValueKind Kind);
