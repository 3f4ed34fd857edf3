using System.IO.Hashing;
using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;
using System.Threading.Channels;

namespace RaftKv.Engine;

/// <summary>
/// The clock, the random numbers and the thread pool of asynchronous code: those of the system, or on the thread of a simulation its own.
/// Tasks and their continuations need no member here, because a simulation takes them from the runtime.
/// </summary>
public static class Ambient
{
    [ThreadStatic]
    private static ISimulator? s_simulator;

    /// <summary>The simulation that runs on this thread; null outside of the tests of RaftKv.</summary>
    public static ISimulator? Simulator => s_simulator;

    public static TimeProvider Time => s_simulator?.Time ?? GuardedTime.Instance;

    public static int ProcessorCount => s_simulator is null ? Environment.ProcessorCount : 2;

    /// <summary>Random numbers that need not be secret.</summary>
    public static Random Random => s_simulator?.Random ?? Random.Shared;

    /// <summary>Returns bytes that are fit for a secret.</summary>
    public static byte[] RandomBytes(int count)
    {
        if (s_simulator is not { } simulator)
            return RandomNumberGenerator.GetBytes(count);
        var bytes = new byte[count];
        simulator.Random.NextBytes(bytes);
        return bytes;
    }

    /// <summary>Returns the addresses of a host in a simulation; null outside of one. A name that it does not know has one of its own.</summary>
    public static IPAddress[]? FindSimulatedAddresses(string host) => s_simulator is null ? null
        : s_simulator.FindAddresses(host)
        ?? [IPAddress.TryParse(host, out var address) ? address : new IPAddress(XxHash128.Hash(Encoding.UTF8.GetBytes(host.ToUpperInvariant())))];

    public static Guid NewGuid() => s_simulator is null ? Guid.NewGuid() : new Guid(RandomBytes(16));

    /// <summary>Runs work on the thread pool, behind the waiting work and without the caller's execution context.</summary>
    public static void Post(IThreadPoolWorkItem work)
    {
        if (s_simulator is { } simulator)
            simulator.Post(work.Execute);
        else
            ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
    }

    /// <inheritdoc cref="Post(IThreadPoolWorkItem)"/>
    public static void Post<T>(Action<T> work, T state)
    {
        if (s_simulator is { } simulator)
            simulator.Post(Bind(work, state));
        else
            ThreadPool.UnsafeQueueUserWorkItem(static call => FullHeap.Guard(call.work, call.state), (work, state), preferLocal: false);
    }

    /// <summary>Lets the waiting work of the thread pool go first.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public static async ValueTask Yield()
    {
        if (s_simulator is null)
            await Task.Yield();
        else
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
    }

    /// <summary>Returns a task on which this thread may block. A simulation has one thread, so it first runs the task to its end.</summary>
    public static T ForBlocking<T>(this T task)
        where T : Task
    {
        if (s_simulator is { } simulator)
            RunToEnd(simulator, task);
        return task;
    }

    /// <summary>Blocks this thread until a condition holds, and checks it each millisecond. Returns false after the timeout.</summary>
    public static bool WaitUntil(Func<bool> condition, TimeSpan timeout)
    {
        for (var began = Time.GetTimestamp(); !condition(); Sleep(TimeSpan.FromMilliseconds(1)))
        {
            if (Time.GetElapsedTime(began) >= timeout)
                return false;
        }

        return true;
    }

    /// <summary>Blocks this thread for a time.</summary>
    public static void Sleep(TimeSpan time)
    {
        if (s_simulator is { } simulator)
            RunToEnd(simulator, Task.Delay(time, simulator.Time));
        else
            Thread.Sleep(time);
    }

    /// <summary>Creates a channel whose writers wait while it has a number of items; without a number, they never wait.</summary>
    public static Channel<T> CreateChannel<T>(int? capacity = null)
    {
        var channel = capacity is { } bound ? Channel.CreateBounded<T>(bound) : Channel.CreateUnbounded<T>();
        return s_simulator?.Adopt(channel) ?? channel;
    }

    /// <summary>Returns work that belongs to this thread's simulation on another thread. This thread must wait while the work runs.</summary>
    public static Action Flow(Action work) => s_simulator is { } simulator ? Bind(static s => Run(s.simulator, s.work), (simulator, work)) : work;

    /// <summary>Runs work as a part of a simulation.</summary>
    internal static void Run(ISimulator simulator, Action work)
    {
        var outer = s_simulator;
        s_simulator = simulator;
        try
        {
            work();
        }
        finally
        {
            s_simulator = outer;
        }
    }

    // These two are methods of their own, so that their callers allocate no closure outside of a simulation.
    private static Action Bind<T>(Action<T> work, T state) => () => work(state);

    private static void RunToEnd(ISimulator simulator, Task task) => simulator.RunUntil(() => task.IsCompleted);
}
