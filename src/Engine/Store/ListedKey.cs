using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store;

/// <summary>Properties of a record that are known without reading it.</summary>
/// <param name="ExpireAt">Expiry of the record: <see cref="RecordHeader.ExpireAt"/>.</param>
/// <param name="Kind">Kind of its value.</param>
public readonly record struct ListedKey(long ExpireAt, ValueKind Kind)
{
    public bool IsLock => Kind == ValueKind.Lock;

    /// <summary>True if a log time has passed the record's expiry. Locks end by the lease clock instead.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal bool IsExpiredAt(long time) => ExpireAt != 0 && time > ExpireAt && !IsLock;

    /// <summary>True if the count and the deletion of a range concern the record.</summary>
    internal bool IsData(bool valuesOnly) => valuesOnly ? Kind == ValueKind.Bytes : !IsLock;

    internal static ListedKey Of(in RecordHeader header) => new(header.ExpireAt, header.Kind);
}
