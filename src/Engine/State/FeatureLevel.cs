using System.Reflection;

namespace RaftKv.Engine.State;

/// <summary>
/// A feature level tells which versions of RaftKv understand a command, message or file. The cluster's level rises when all members
/// understand the new one. Then an entry in its log raises each group (<see cref="Commands.Control.SetFeatureLevelCommand"/>). Levels are
/// never removed: every later version applies entries of earlier levels in the same way.
/// </summary>
public static class FeatureLevel
{
    /// <summary>Level of the first released version. Its nodes announce no level.</summary>
    public const int First = 0;

    /// <summary>
    /// Highest level of a released version. It is frozen, like all below it: a change of replicated behaviour or of a format needs a
    /// <see cref="Current"/> level above it (<c>FrozenLevelTests</c>).
    /// </summary>
    public const int Released = 6;

    /// <summary>Highest level that this program understands.</summary>
    public const int Current = 7;

    private static readonly byte[] Levels = ReadLevels();

    /// <summary>Key of the record in <see cref="Store.Keyspace.System"/> that has the level of a group (4 bytes).</summary>
    public static ReadOnlySpan<byte> RecordKey => "feature-level"u8;

    /// <summary>
    /// Level that a group must have before a command of this kind may stand in its log: see <see cref="SinceLevelAttribute"/>.
    /// </summary>
    public static int Of(CommandKind kind) => Levels[(byte)kind];

    private static byte[] ReadLevels()
    {
        var levels = new byte[byte.MaxValue + 1];
        foreach (var field in typeof(CommandKind).GetFields(BindingFlags.Public | BindingFlags.Static))
            levels[(byte)field.GetRawConstantValue()!] = (byte)(field.GetCustomAttribute<SinceLevelAttribute>()?.Level ?? First);
        return levels;
    }
}
