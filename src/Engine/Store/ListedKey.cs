namespace RaftKv.Engine.Store;

/// <summary>Properties of a record that are known without reading it.</summary>
/// <param name="ExpireAt">Expiry of the record: <see cref="RecordHeader.ExpireAt"/>.</param>
/// <param name="Kind">Kind of its value.</param>
public readonly record struct ListedKey(long ExpireAt, ValueKind Kind)
{
    public bool IsLock => Kind == ValueKind.Lock;

    internal static ListedKey Of(in RecordHeader header) => new(header.ExpireAt, header.Kind);
}
