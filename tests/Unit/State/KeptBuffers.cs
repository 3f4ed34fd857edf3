using System.Reflection;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Tests.Unit.State;

/// <summary>Finds the long buffers that a group keeps between two commands. No budget counts them, and a node can have thousands of groups.</summary>
internal static class KeptBuffers
{
    /// <summary>Room for the longest key.</summary>
    private const int ShortBytes = 128 << 10;

    /// <summary>Returns the paths of their fields.</summary>
    public static List<string> Of(StateMachine machine) => [.. Find(machine, "", new(ReferenceEqualityComparer.Instance))];

    private static IEnumerable<string> Find(object? part, string path, HashSet<object> seen)
    {
        if (part is PooledBuffer buffer)
            return buffer.Capacity > ShortBytes ? [path] : [];
        if (part is null || !IsOfMachine(part.GetType()) || !seen.Add(part))
            return [];
        return part.GetType().GetFields(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic)
            .SelectMany(field => Find(field.GetValue(part), $"{path}.{field.Name}", seen));
    }

    private static bool IsOfMachine(Type type) => type.Namespace?.StartsWith("RaftKv.Engine.State", StringComparison.Ordinal) is true;
}
