using System.Text.RegularExpressions;
using RaftKv.Engine;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

/// <summary>The threads of a node in a full heap. <c>FullHeapTests</c> lets one of them end in a real one.</summary>
public sealed partial class FullHeapThreadTests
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
            .Where(file => file.Code.Split("new Thread(").Skip(1).Any(rest => !PreparedBody().IsMatch(rest)))
            .Select(file => file.Path));

    [Fact]
    public void No_task_gets_a_thread_from_the_runtime() =>
        Assert.DoesNotContain(SourceTree.Files("src"), file => file.Code.Contains("TaskCreationOptions.LongRunning", StringComparison.Ordinal));

    [GeneratedRegex(@"^(FullHeap\.)?(ThreadOf|Restarting)\(")]
    private static partial Regex PreparedBody();
}
