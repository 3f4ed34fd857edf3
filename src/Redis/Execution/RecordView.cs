using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Redis.Execution;

/// <summary>A record as reply formats see it, read from this node's memory or from a result.</summary>
internal readonly ref struct RecordView(bool found, uint group, long expireAt, ReadOnlySpan<byte> value, ValueKind kind = ValueKind.Bytes)
{
    public bool Found { get; } = found;

    /// <summary>Group of the record. The record expires by the group's log time.</summary>
    public uint Group { get; } = group;

    /// <summary>Expiry in milliseconds of log time; 0 without an expiry or for a record that ends with a lease.</summary>
    public long ExpireAt { get; } = RecordHeader.IsLeaseMark(expireAt) ? 0 : expireAt;

    public ReadOnlySpan<byte> Value { get; } = value;

    public ValueKind Kind { get; } = kind;

    public static RecordView Of(uint group, CommandResult result) =>
        result.Status == ResultStatus.Ok ? new RecordView(true, group, result.ExpireAt, result.Value, result.ValueKind) : default;
}
