using System.Runtime.CompilerServices;
using RaftKv.Engine;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// Lets the pool thread that has received answers continue one of their callers itself, which saves waking another thread. The caller runs only
/// after the next read has been registered, so it may block without delaying other answers.
/// </summary>
internal static class NextCaller
{
    [ThreadStatic]
    private static bool s_isWanted;

    [ThreadStatic]
    private static IThreadPoolWorkItem? s_caller;

    /// <summary>Keeps the first caller that this thread continues before <see cref="End"/>.</summary>
    /// <remarks>With inline completions of sockets, this thread polls the sockets, and a caller that blocks would get no further answer.</remarks>
    public static void Begin() => s_isWanted = Thread.CurrentThread.IsThreadPoolThread;

    public static void Continue(IThreadPoolWorkItem caller)
    {
        if (s_isWanted && s_caller is null)
            s_caller = caller;
        else
            Enqueue(caller);
    }

    /// <summary>Returns the kept caller, for <see cref="Read"/> or <see cref="Enqueue"/>.</summary>
    public static IThreadPoolWorkItem? End()
    {
        s_isWanted = false;
        return Interlocked.Exchange(ref s_caller, null);
    }

    public static void Enqueue(IThreadPoolWorkItem? caller)
    {
        if (caller is not null)
            Ambient.Post(caller);
    }

    /// <summary>Awaits a read. The awaiting thread runs the caller if it has to wait, and otherwise leaves it to the pool.</summary>
    public readonly struct Read(ValueTask<int> read, IThreadPoolWorkItem? caller) : INotifyCompletion
    {
        public bool IsCompleted { get; } = read.IsCompleted;

        public Read GetAwaiter()
        {
            if (IsCompleted)
                Enqueue(caller);
            return this;
        }

        public void OnCompleted(Action continuation)
        {
            // The continuation can overwrite this struct on another thread.
            var next = caller;
            read.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(continuation);
            next?.Execute();
        }

        public int GetResult() => read.Result;
    }
}
