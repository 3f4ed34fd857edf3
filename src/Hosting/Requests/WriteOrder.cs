using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Requests;

/// <summary>Lets a sender collect writes of a tenant for a shared command, and keeps later writes from passing them. Thread-safe.</summary>
/// <remarks>Invariant: at most one sender has collected writes, and it submits them before any other write (<c>QueueChannelTests</c>).</remarks>
internal sealed class WriteOrder
{
    private static readonly ConditionalWeakTable<IKeyRouter, WriteOrder> ByTenant = [];

    private volatile ICollector? _collector;

    public interface ICollector
    {
        /// <summary>Submits the collected writes before it returns. Called under the gate.</summary>
        void Flush();
    }

    /// <summary>The lock of all collectors of the tenant. Writes that are made under it flush nothing.</summary>
    public Lock Gate { get; } = new();

    /// <summary>Returns the object that all handles of a tenant share.</summary>
    public static WriteOrder Of(IKeyRouter tenant) => ByTenant.GetOrAdd(tenant, static _ => new WriteOrder());

    public void BeforeWrite()
    {
        if (_collector is null || Gate.IsHeldByCurrentThread)
            return;
        lock (Gate)
            SwitchTo(null);
    }

    /// <summary>Flushes any other collector. Call it under the gate before a write is collected, or with null before one is sent.</summary>
    public void SwitchTo(ICollector? next)
    {
        if (_collector == next)
            return;
        _collector?.Flush();
        // Only now, because other threads check the field without the gate.
        _collector = next;
    }

    /// <summary>Forgets a collector that has no writes left. Call it under the gate.</summary>
    public void Remove(ICollector collector)
    {
        if (_collector == collector)
            SwitchTo(null);
    }
}
