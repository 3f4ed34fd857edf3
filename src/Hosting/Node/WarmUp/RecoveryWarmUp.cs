using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Writes and recovers a tiny store in memory while a server reads its settings. A processor that would be idle then compiles the code that
/// the recovery of the real store needs. It uses no part of a real node.
/// </summary>
internal static class RecoveryWarmUp
{
    /// <summary>Enough to fill a block of the store's log, with values that are hashed by the code for long ones.</summary>
    private const int Writes = 24, ValueBytes = 256;

    /// <summary>Starts the warm-up if the process has a processor and memory to spare. If it fails, the start only takes longer.</summary>
    public static void Begin()
    {
        if (WarmUp.OfProcess is null || Environment.ProcessorCount == 1 || MemoryDefaults.Available < 8 * WarmUp.MaxHeapBytes)
            return;
        try
        {
            _ = FullHeap.RunOnThread(Run);
        }
        catch (Exception e) when (e is OutOfMemoryException or ThreadStartException)
        {
            // The process is at its limit of threads.
        }
    }

    /// <summary>Runs the warm-up on the caller's thread. Returns the number of recovered keys.</summary>
    public static long Run()
    {
        GroupMap.Read(GroupMap.CreateFirst(1, 1).Write());
        var disk = new MemoryDisk();
        using (var store = FasterStateStore.Open(disk, "/warm-up", WarmUpNode.StoreOptions))
            Fill(store);
        using var recovered = FasterStateStore.Open(disk, "/warm-up", WarmUpNode.StoreOptions);
        using var machine = new StateMachine(recovered.Open(1));
        return machine.State.Count(Keyspace.User);
    }

    private static void Fill(FasterStateStore store)
    {
        store.DirectoryLevel = static () => FeatureLevel.Current;
        using var machine = new StateMachine(store.Open(1));
        for (byte index = 1; index <= Writes; index++)
        {
            using var command = new PooledBuffer();
            using var result = new PooledBuffer();
            PutCommand.Encode(command, [(byte)(index % (Writes / 2))], new byte[ValueBytes]);
            machine.Apply(new AppliedPosition(index, 1, 0), timestamp: 0, command.Span, result);
        }

        machine.Save();
        for (var isRunning = store.TryBeginCheckpoint(); isRunning;)
            isRunning = store.PollCheckpoint() is null;
    }
}
