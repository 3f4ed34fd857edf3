using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Elements;

/// <summary>Reads the kind of collection in the body of a command that serves several kinds.</summary>
internal static class CollectionKinds
{
    public static bool TryReadKind(scoped ref ByteReader reader, out ValueKind kind) =>
        TryReadKindOrAny(ref reader, out var named) & (kind = named.GetValueOrDefault()).HasElements();

    /// <summary>Accepts only kinds whose elements are stored as users give them. Other kinds have their own commands for changes.</summary>
    public static bool TryReadPlainKind(scoped ref ByteReader reader, out ValueKind kind) =>
        TryReadKind(ref reader, out kind) && kind is ValueKind.Hash or ValueKind.Set;

    /// <summary>Reads 0 as null, which stands for any kind of collection.</summary>
    public static bool TryReadKindOrAny(scoped ref ByteReader reader, out ValueKind? kind)
    {
        var isRead = reader.TryReadByte(out var number);
        kind = number == 0 ? null : (ValueKind)number;
        return isRead && kind?.HasElements() != false;
    }
}
