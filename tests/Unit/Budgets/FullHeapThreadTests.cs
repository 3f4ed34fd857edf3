using RaftKv.Engine;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

/// <summary>The threads of a node in a full heap. <c>FullHeapTests</c> lets one of them end in a real one.</summary>
public sealed class FullHeapThreadTests
{
    [Fact]
    public void The_first_waits_of_a_thread_allocate_nothing()
    {
        var (gate, allocated) = (new object(), -1L);
        Wait();
        var thread = new Thread(FullHeap.ThreadOf(() =>
        {
            var before = GC.GetAllocatedBytesForCurrentThread();
            Wait();
            allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        }));
        thread.Start();
        thread.Join();
        Assert.Equal(0, allocated);

        void Wait()
        {
            lock (gate)
                Monitor.Wait(gate, 1);
        }
    }

    /// <summary>The holder of sockets ends only if it cannot start, and the screen belongs to the command line.</summary>
    [Fact]
    public void Each_thread_of_a_node_is_prepared_for_it() =>
        Assert.Equal(["src/Engine/Sockets/SocketHolder.cs", "src/Server/Cli/Terminal/LiveScreen.cs"], SourceTree.Files("src")
            .Where(file => file.Code.Split("new Thread(").Skip(1).Any(rest => !rest.StartsWith("FullHeap.", StringComparison.Ordinal)))
            .Select(file => file.Path));

    [Fact]
    public void Each_task_with_a_thread_of_its_own_is_prepared_for_it() => Assert.All(
        SourceTree.Files("src").SelectMany(file => file.Code.Split("TaskCreationOptions.LongRunning").Skip(1)),
        rest => Assert.Contains("OwnThreads.Scheduler", rest.Split(';')[0], StringComparison.Ordinal));
}
