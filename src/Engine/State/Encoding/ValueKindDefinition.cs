using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>What code for any key must know of a kind of value: a row of <see cref="ValueKindTable"/>.</summary>
/// <param name="Name">Name for users, as the Redis command TYPE returns it.</param>
/// <param name="Level">Feature level of the first version that knows the kind.</param>
internal sealed record ValueKindDefinition(ValueKind Kind, string Name, int Level)
{
    public byte[] AsciiName { get; } = System.Text.Encoding.ASCII.GetBytes(Name);

    /// <summary>
    /// True if commands for any key may expire, rename, copy and move the value. Defaults to true. Every kind can be deleted, and is
    /// found by commands that ask whether a key exists.
    /// </summary>
    public bool AllowsKeyCommands { get; init; } = true;

    /// <summary>True if the value is a collection in the format of <see cref="CollectionHead"/>. Defaults to false.</summary>
    public bool HasElements { get; init; }

    /// <summary>True if watches get the stored bytes with a change. Defaults to false: they get key and header.</summary>
    public bool SendsValueToWatches { get; init; }
}
