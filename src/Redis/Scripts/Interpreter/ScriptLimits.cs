using RaftKv.Engine;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The limits of one run.</summary>
internal sealed record ScriptLimits
{
    /// <summary>Bytes that a run allocates before its first call of <see cref="IScriptHost.TryReserve"/>.</summary>
    public const int InitialBytes = 64 * 1024;

    // The garbage of several ended runs can be resident at once, outside the reserved memory.
    private static readonly long DefaultMemoryBytes = Math.Min(64 << 20, HeapLimit.Original / 8);

    /// <summary>Maximum time in the interpreter. Waits for commands and for a thread do not count.</summary>
    public TimeSpan Time { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>Maximum sum of the run's allocations, including its arguments, its garbage and its reply.</summary>
    public long MemoryBytes { get; init; } = DefaultMemoryBytes;

    public TimeProvider Clock { get; init; } = TimeProvider.System;
}
