using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Reads private fields of FASTER, for optimisations only. If a version of FASTER lacks a field, the store works
/// without the optimisation (FasterInternalsTests).
/// </summary>
/// <remarks>With these fields, the optimisations need no fork of FASTER, and no 256 MiB of pages at each start.</remarks>
internal static class FasterInternals
{
    private const string Faster = "FASTER.core";
    private const DynamicallyAccessedMemberTypes Fields =
        DynamicallyAccessedMemberTypes.PublicFields | DynamicallyAccessedMemberTypes.NonPublicFields;

    /// <summary>Returns the value of an instance field; null if there is no such field.</summary>
    /// <remarks>Native AOT keeps only the fields of the types that are listed here.</remarks>
    [DynamicDependency(Fields, typeof(FASTER.core.FasterBase))]
    [DynamicDependency(Fields, "FASTER.core.ResizeInfo", Faster)]
    [DynamicDependency(Fields, "FASTER.core.InternalHashTable", Faster)]
    [DynamicDependency(Fields, "FASTER.core.VariableLengthBlittableAllocator`2", Faster)]
    [DynamicDependency(Fields, "FASTER.core.OverflowPool`1", Faster)]
    [DynamicDependency(Fields | DynamicallyAccessedMemberTypes.PublicConstructors, "FASTER.core.PageUnit", Faster)]
    [DynamicDependency("Enqueue", typeof(System.Collections.Concurrent.ConcurrentQueue<>))]
    [DynamicDependency("Count", typeof(System.Collections.Concurrent.ConcurrentQueue<>))]
    [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "The members are listed above.")]
    public static object? Get(object? of, string field)
    {
        for (var type = of?.GetType(); type is not null; type = type.BaseType)
        {
            if (type.GetField(field, BindingFlags.Instance | BindingFlags.NonPublic | BindingFlags.Public | BindingFlags.DeclaredOnly) is { } found)
                return found.GetValue(of);
        }

        return null;
    }
}
