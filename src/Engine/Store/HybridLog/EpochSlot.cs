using System.Runtime.Intrinsics.X86;
using FASTER.core;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Keeps a thread's slot in FASTER's epoch table until its earlier stores are visible. Every call that enters the epoch runs in such a scope.
/// </summary>
/// <remarks>
/// FASTER clears the epoch in a slot and then frees the slot, with ordinary stores. If Arm swaps them, the late zero erases the epoch of
/// the slot's next owner, whose page can then be reused while it reads. A thread keeps its slot while it is in any epoch, so this type
/// enters one more, and leaves it behind a barrier. It does nothing on x86, which keeps stores in order.
/// </remarks>
internal readonly ref struct EpochSlot(bool isOutermost)
{
    private static readonly LightEpoch Holder = new();

    [ThreadStatic]
    private static bool s_isHeld;

    /// <summary>Holds the slot until the scope ends. Scopes can be nested.</summary>
    public static EpochSlot Hold() => new(TryAcquire());

    /// <summary>Takes a slot. False if the thread has one, or needs none.</summary>
    private static bool TryAcquire()
    {
        if (X86Base.IsSupported || s_isHeld)
            return false;
        Holder.Resume();
        s_isHeld = true;
        return true;
    }

    public void Dispose()
    {
        if (!isOutermost)
            return;
        s_isHeld = false;
        Volatile.WriteBarrier();
        Holder.Suspend();
    }
}
