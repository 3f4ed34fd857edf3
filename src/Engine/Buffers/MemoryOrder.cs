namespace RaftKv.Engine.Buffers;

/// <summary>The barrier that <see cref="Volatile"/> lacks. It changes no value, so deterministic code may use it.</summary>
internal static class MemoryOrder
{
    /// <summary>Makes all earlier stores visible to other threads before any later load runs.</summary>
    public static void FullBarrier() => Interlocked.MemoryBarrier();
}
