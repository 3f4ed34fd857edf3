using System.CommandLine;
using System.Runtime.ExceptionServices;
using RaftKv.Engine;
using RaftKv.Hosting;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>The application of <see cref="FullHeapTests"/>. It makes its node run out of memory, and prints the node's failure.</summary>
internal static class FullHeapApplication
{
    public const string Name = "full-heap";

    public static Command Create()
    {
        var place = new Argument<string>("place").AcceptOnlyFromAmong("shard", "timer", "pool", "loop", "calls");
        var port = new Argument<int>("port");
        var command = new Command(Name) { place, port };
        command.Hidden = true;
        command.SetAction((parsed, _) => RunAsync(parsed.GetValue(place)!, parsed.GetValue(port)));
        return command;
    }

    public static RaftKvOptions OptionsFor(string directory, int port) =>
        new() { NodeName = "n1", DataDirectory = Path.Combine(directory, "data"), Members = [new("n1", $"127.0.0.1:{port}")] };

    private static async Task RunAsync(string place, int port)
    {
        AppContext.SetSwitch("RaftKv.DisableWarmUp", true);
        var node = await RaftKvNode.StartAsync(OptionsFor(Environment.CurrentDirectory, port));
        await node.FirstReady;
        await node.DefaultTenant.PutAsync("place", place);
        using var timer = Ambient.Time.CreateTimer(AllocateTooMuch, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        if (place == "timer")
            timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);
        else if (place == "pool")
            Ambient.Post(AllocateTooMuch, place);
        else if (place == "loop")
            FullHeap.Guard(Task.Run(() => AllocateTooMuch(null)));
        else if (place == "calls")
            await LoseCallsAsync(node);
        else
            FailShardInFullHeap(node);
        Console.WriteLine(await node.Failure);
        // This throws if the node has taken the process's only handler.
        if (place != "shard")
            ExceptionHandling.SetUnhandledExceptionHandler(static _ => false);
        await node.DisposeAsync();
    }

    private static void AllocateTooMuch(object? state) => GC.KeepAlive(new byte[1 << 30]);

    /// <summary>Prints the outcomes of calls that no shard answers. The shard's thread never ends, so the stop cannot finish.</summary>
    private static async Task LoseCallsAsync(RaftKvNode node)
    {
        var (tenant, stalled) = (node.DefaultTenant, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        // The channel of a used queue may still linger. It would send the messages after the failure, and they would be refused.
        var queue = tenant.Queue("jobs");
        await tenant.Queue("earlier").EnqueueAsync("first");
        foreach (var shard in node.Runtime.Shards)
        {
            shard.Inbox.Post(() =>
            {
                stalled.TrySetResult();
                new TaskCompletionSource().Task.Wait();
            });
        }

        await stalled.Task;
        (string Name, Task Task)[] calls =
        [
            ("write", tenant.PutAsync("other", "value").AsTask()),
            ("read", node.Tenants.Open("unknown").GetAsync("other").AsTask()),
            ("message", queue.EnqueueAsync("second").AsTask()),
            ("waiting message", queue.EnqueueAsync("third").AsTask()),
            ("receiver", queue.DequeueAsync()),
        ];
        node.Runtime.Fail(Assert.Throws<OutOfMemoryException>(() => AllocateTooMuch(null)));
        foreach (var (name, task) in calls)
            await PrintAsync(name, task);
        await PrintAsync("later write", tenant.PutAsync("other", "value").AsTask());

        static async Task PrintAsync(string name, Task call) =>
            Console.WriteLine($"[{name}: {(await Record.ExceptionAsync(() => call))?.GetType().Name}]");
    }

    /// <summary>Fills the heap to its last byte, and keeps it full until the handler of the shard's failure has tried to allocate.</summary>
    private static void FailShardInFullHeap(RaftKvNode node)
    {
        var held = new object[100_000];
        // The runtime's threads can fail too. Those of the node must not rely on a handler.
        ExceptionHandling.SetUnhandledExceptionHandler(_ =>
        {
            if (Thread.CurrentThread.Name is ['r', 'a', 'f', 't', ..])
                return false;
            // The runtime allocates at the end of a thread, and ends the process if that fails.
            while (Volatile.Read(ref held[0]) is not null)
                Thread.Yield();
            return true;
        });
        var collections = int.MaxValue;
        var release = new Thread(() =>
        {
            while (!node.Failure.IsCompleted && GC.CollectionCount(GC.MaxGeneration) - Volatile.Read(ref collections) < 30)
                Thread.Yield();
            Array.Clear(held);
        });
        release.Start();
        new Thread(FullHeap.ThreadOf(AwaitFullHeap)) { Name = "raftkv-ending" }.Start();
        var failing = FullHeap.RunOnThread(() =>
        {
            AwaitFullHeap();
            AllocateTooMuch(null);
        });
        node.Runtime.Shards[0].Inbox.Post(() =>
        {
            for (var (count, size) = (0, 1 << 20); ; size /= 4)
            {
                if (size == 0)
                    Volatile.Write(ref collections, GC.CollectionCount(GC.MaxGeneration));
                try
                {
                    while (count < held.Length)
                        held[count++] = new byte[size];
                    AllocateTooMuch(null);
                }
                catch (OutOfMemoryException) when (size > 0)
                {
                    // Shorter arrays still fit.
                }
            }
        });
        // A thread's first wait allocates, and the heap can be full already.
        while (release.IsAlive)
            Thread.Yield();
        Assert.IsType<OutOfMemoryException>(Assert.Throws<AggregateException>(failing.Wait).InnerException);

        void AwaitFullHeap()
        {
            while (!node.Failure.IsCompleted && GC.CollectionCount(GC.MaxGeneration) - Volatile.Read(ref collections) < 10)
                Thread.Yield();
        }
    }
}
