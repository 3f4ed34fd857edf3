using System.Runtime;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Returns the memory that the runtime's compiler has freed to the system. In an application's process, glibc would keep it for each thread.
/// </summary>
/// <param name="isNeeded">False for a server, whose glibc returns that memory by itself (<see cref="NativeHeap.ReturnFreedBlocks"/>).</param>
internal sealed class NativeHeapKeeper(bool isNeeded) : IKeeper
{
    /// <summary>Nanoseconds.</summary>
    private const long Interval = 10_000_000_000;

    /// <summary>A process compiles a method now and then for a long time. Each trim costs the application's own native code page faults.</summary>
    private const long FewMethods = 100;

    private long? _next;
    private long _trimmedAtMethods;
    private bool _isNeeded = isNeeded;

    public Func<long> CountCompiledMethods { get; init; } = static () => JitInfo.GetCompiledMethodCount();

    /// <inheritdoc cref="NativeHeap.TryTrim"/>
    public Func<bool> TryTrim { get; init; } = NativeHeap.TryTrim;

    public bool IsDue(KeeperRound round) =>
        _isNeeded && round.Now >= (_next ??= round.Now + Interval) && CountCompiledMethods() >= _trimmedAtMethods + FewMethods;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        (_next, _trimmedAtMethods) = (round.Now + Interval, CountCompiledMethods());
        _isNeeded = TryTrim();
        return Task.CompletedTask;
    }
}
