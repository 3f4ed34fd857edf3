using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>Reaches the private members of FASTER 2.6.5, so that the store needs no fork of it.</summary>
internal static class FasterInternals
{
    private const string Faster = "FASTER.core";
    private const DynamicallyAccessedMemberTypes Fields =
        DynamicallyAccessedMemberTypes.PublicFields | DynamicallyAccessedMemberTypes.NonPublicFields;

    /// <summary>Returns the value of an instance field; null if there is no such field.</summary>
    public static object? Get(object? of, string field) => Find(of, field)?.GetValue(of);

    /// <summary>Sets an instance field, also a read-only one.</summary>
    public static void Set(object of, string field, object value) =>
        (Find(of, field) ?? throw new MissingFieldException(of.GetType().Name, field)).SetValue(of, value);

    /// <summary>Returns the method that takes bytes at the tail of a log, and returns their address.</summary>
    [DynamicDependency(DynamicallyAccessedMemberTypes.PublicMethods, "FASTER.core.AllocatorBase`2", Faster)]
    [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "The member is listed above.")]
    public static Func<int, long> GetAllocation(object kv) =>
        Get(kv, "hlog") is { } log && log.GetType().GetMethod("TryAllocate") is { } method
            ? method.CreateDelegate<Func<int, long>>(log) : throw new MissingMethodException("AllocatorBase", "TryAllocate");

    /// <remarks>Native AOT keeps only the fields of the types that are listed here.</remarks>
    [DynamicDependency(Fields, typeof(FASTER.core.FasterBase))]
    [DynamicDependency(Fields, "FASTER.core.ResizeInfo", Faster)]
    [DynamicDependency(Fields, "FASTER.core.InternalHashTable", Faster)]
    [DynamicDependency(Fields, "FASTER.core.VariableLengthBlittableAllocator`2", Faster)]
    [DynamicDependency(Fields, "FASTER.core.AllocatorBase`2", Faster)]
    [DynamicDependency(Fields, "FASTER.core.MallocFixedPageSize`1", Faster)]
    [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "The members are listed above.")]
    private static FieldInfo? Find(object? of, string field)
    {
        for (var type = of?.GetType(); type is not null; type = type.BaseType)
        {
            if (type.GetField(field, BindingFlags.Instance | BindingFlags.NonPublic | BindingFlags.Public | BindingFlags.DeclaredOnly) is { } found)
                return found;
        }

        return null;
    }
}
