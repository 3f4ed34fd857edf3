namespace RaftKv.Engine.Store;

/// <summary>A record in the memory of a store, from <see cref="IGroupState.TryPeek"/>. The default stands for an absent key.</summary>
/// <param name="stored">The encoded header and the value.</param>
public readonly ref struct PeekedRecord(ReadOnlySpan<byte> stored)
{
    private readonly ReadOnlySpan<byte> _stored = stored;

    public bool Exists => !_stored.IsEmpty;

    public RecordHeader Header => Exists ? RecordHeader.Read(_stored) : default;

    public ReadOnlySpan<byte> Value => Exists ? _stored[RecordHeader.Size..] : default;
}
