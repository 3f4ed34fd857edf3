using System.Reflection;
using System.Runtime.CompilerServices;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Takes the tasks and continuations that the current thread gives to the thread pool, so that a simulation can run them.</summary>
/// <remarks>
/// The runtime has no public way to replace its pool, and uses it where no caller can choose: for the second await of a task, in
/// semaphores, and for cancelled delays. But it puts all such work into the local queue of the calling thread, if that has one. So this
/// class gives its thread a local queue, and hides that from the pool's threads. It binds to private members of the runtime.
/// <para>Invariant: each kind of task that the product uses stays on this thread (<c>SimulatorTests</c>).</para>
/// </remarks>
internal static class CapturedTasks
{
    private const BindingFlags Any = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Static | BindingFlags.Instance;

    [ThreadStatic]
    private static Func<object?>? s_pop;

    /// <summary>Captures the tasks of this thread until its end. It must not be a thread of the pool.</summary>
    public static void Begin()
    {
        if (s_pop is not null)
            return;
        var pool = Find<FieldInfo>(typeof(ThreadPool), "s_workQueue").GetValue(null)!;
        var locals = Find<MethodInfo>(pool.GetType(), "GetOrCreateThreadLocals").Invoke(pool, null)!;
        var queue = Find<FieldInfo>(locals.GetType(), "workStealingQueue").GetValue(locals)!;
        Find<MethodInfo>(Find<Type>(pool.GetType(), "WorkStealingQueueList"), "Remove").Invoke(null, [queue]);
#pragma warning disable CA1816 // the finalizer would give the tasks of an ended simulation to the pool
        GC.SuppressFinalize(locals);
#pragma warning restore CA1816
        // A thread of the pool that has seen the queue in the list can still steal from it. So the tasks go to one that was never listed.
        queue = Activator.CreateInstance(queue.GetType(), nonPublic: true)!;
        Find<FieldInfo>(locals.GetType(), "workStealingQueue").SetValue(locals, queue);
        s_pop = Find<MethodInfo>(queue.GetType(), "LocalPop").CreateDelegate<Func<object?>>(queue);
    }

    /// <summary>Passes on the work that this thread has queued since the last call, the oldest first.</summary>
    public static void MoveTo(Action<Action> post)
    {
        if (s_pop?.Invoke() is not { } newest)
            return;
        var taken = new Stack<object>();
        for (var work = newest; work is not null; work = s_pop())
            taken.Push(work);
        foreach (var work in taken)
            post(work is Task task ? () => ExecuteDirectly(task, Thread.CurrentThread) : ((IThreadPoolWorkItem)work).Execute);
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern void ExecuteDirectly(Task task, Thread thread);

    private static T Find<T>(Type type, string name) => type.GetMember(name, Any).OfType<T>().FirstOrDefault()
        ?? throw new MissingMemberException($".NET {Environment.Version} has no {type.Name}.{name}: adapt {nameof(CapturedTasks)} to it.");
}
