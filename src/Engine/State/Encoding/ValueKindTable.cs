using System.Text;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>The definitions of all kinds of values. Code for any key asks this table instead of naming kinds.</summary>
/// <remarks>
/// Invariant: a group below the level of a kind treats it like a kind without a row, as the versions do that lack the row. A restore can
/// bring such records (<c>ValueKindTests</c>).
/// </remarks>
public static class ValueKindTable
{
    private static readonly ValueKindDefinition[] Definitions =
    [
        new(ValueKind.Bytes, "string", FeatureLevel.First) { SendsValueToWatches = true },
        new(ValueKind.Hash, "hash", 3) { HasElements = true },
        new(ValueKind.List, "list", 3) { HasElements = true },
        new(ValueKind.Set, "set", 3) { HasElements = true },
        new(ValueKind.SortedSet, "zset", 3) { HasElements = true },
        new(ValueKind.Stream, "stream", 3) { HasElements = true },
        new(ValueKind.Queue, "queue", 4) { HasElements = true },
        new(ValueKind.Lock, "lock", FeatureLevel.First) { AllowsKeyCommands = false },
    ];

    private static readonly ValueKindDefinition?[] ByKind =
        [.. Enumerable.Range(0, byte.MaxValue + 1).Select(number => Definitions.SingleOrDefault(d => (int)d.Kind == number))];

    /// <summary>True if a scan of keys can list other values than strings. It lists no locks.</summary>
    public static bool HasCollections => Array.Exists(ByKind, d => d is { Kind: not (ValueKind.Bytes or ValueKind.Lock) });

    /// <summary>Returns the name that the Redis command TYPE gives the kind.</summary>
    public static ReadOnlySpan<byte> NameOf(ValueKind kind) => ByKind[(byte)kind] is { } definition ? definition.AsciiName : "unknown"u8;

    /// <summary>Returns the kind with a name, ignoring case; null if there is none.</summary>
    public static ValueKind? Find(ReadOnlySpan<byte> name)
    {
        foreach (var definition in ByKind)
        {
            if (definition is not null && Ascii.EqualsIgnoreCase(name, definition.AsciiName))
                return definition.Kind;
        }

        return null;
    }

    /// <summary>True if commands for any key may expire, rename, copy and move such a value in a group of this feature level.</summary>
    public static bool AllowsKeyCommands(this ValueKind kind, int level) => ByKind[(byte)kind] is { AllowsKeyCommands: true } d && d.Level <= level;

    /// <summary>Returns the feature level of the kind's commands; the first level for an unknown kind.</summary>
    public static int LevelOf(ValueKind kind) => kind == ValueKind.Run ? ElementRun.Level : ByKind[(byte)kind]?.Level ?? FeatureLevel.First;

    /// <inheritdoc cref="ValueKindDefinition.HasElements"/>
    public static bool HasElements(this ValueKind kind) => ByKind[(byte)kind] is { HasElements: true };

    /// <inheritdoc cref="ValueKindDefinition.SendsValueToWatches"/>
    internal static bool SendsValueToWatches(this ValueKind kind) => ByKind[(byte)kind] is { SendsValueToWatches: true };
}
