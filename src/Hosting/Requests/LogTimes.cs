using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Requests;

/// <summary>Converts the log times of groups to dates, and records to entries.</summary>
internal static class LogTimes
{
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Entry ToEntry(
        this TenantClient client, Operation operation, ReadOnlySpan<byte> value, ulong revision, long expireAt, ValueKind kind = ValueKind.Bytes) =>
        client.ToEntry(operation.Group, value, revision, expireAt) with { Kind = ToKeyKind(kind) };

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Entry ToEntry(this TenantClient client, uint group, ReadOnlySpan<byte> value, ulong revision, long expireAt) =>
        new(value.ToArray(), revision, client.ToTime(group, expireAt)) { IsLeased = RecordHeader.IsLeaseMark(expireAt) };

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static DateTimeOffset? ToTime(this TenantClient client, uint group, long expireAt) =>
        expireAt == 0 ? null : client.ToExpiry(group, expireAt);

    // A time beyond the range of DateTimeOffset counts as no expiry.
    private static DateTimeOffset? ToExpiry(this TenantClient client, uint group, long expireAt)
    {
        var date = client.Executor.TimeOf(group).ToWall(expireAt);
        return date > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds() ? null : DateTimeOffset.FromUnixTimeMilliseconds(Math.Max(date, 0));
    }

    /// <summary>Returns the log time of a key's group, as this node knows it.</summary>
    public static long LogTimeOf(this TenantClient client, byte[] key) => client.Executor.TimeOf(client.RouteOf(key).Group).Now;

    /// <summary>Converts a log time of a key's group to a date.</summary>
    public static DateTimeOffset ToDate(this TenantClient client, byte[] key, long time) =>
        client.ToTime(client.RouteOf(key).Group, time) ?? DateTimeOffset.UnixEpoch;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static KeyKind ToKeyKind(ValueKind kind) => kind switch
    {
        ValueKind.Hash => KeyKind.Hash,
        ValueKind.List => KeyKind.List,
        ValueKind.Set => KeyKind.Set,
        ValueKind.SortedSet => KeyKind.SortedSet,
        ValueKind.Stream => KeyKind.Stream,
        ValueKind.Queue => KeyKind.Queue,
        _ => KeyKind.Value,
    };
}
