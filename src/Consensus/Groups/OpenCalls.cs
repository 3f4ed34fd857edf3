namespace RaftKv.Consensus.Groups;

/// <summary>
/// The calls that wait for a node. A failed allocation can drop a request between two queues, and then only this list leads to its caller.
/// Thread-safe.
/// </summary>
/// <remarks>Invariant: <see cref="EndAll"/> reaches each call, or <see cref="Add"/> returns its reason (FullHeapTests).</remarks>
public sealed class OpenCalls
{
    /// <summary>A call joins the list of its thread, so that callers rarely share a lock.</summary>
    private const int Lists = 16;

    private readonly LinkedList<IOpenCall>[] _lists = new LinkedList<IOpenCall>[Lists];
    private volatile Refusal? _reason;

    internal OpenCalls()
    {
        for (var i = 0; i < Lists; i++)
            _lists[i] = new();
    }

    /// <summary>Removes a call that has ended. False if it is in no list.</summary>
    internal static bool Remove(LinkedListNode<IOpenCall> call)
    {
        if (call.List is not { } list)
            return false;
        lock (list)
        {
            if (call.List is null)
                return false;
            list.Remove(call);
            return true;
        }
    }

    /// <summary>Adds a call before it is submitted. Returns null, or after <see cref="EndAll"/> the reason with which to refuse it.</summary>
    internal Refusal? Add(LinkedListNode<IOpenCall> call)
    {
        var list = _lists[Environment.CurrentManagedThreadId % Lists];
        lock (list)
        {
            list.AddLast(call);
            return _reason;
        }
    }

    /// <summary>Ends all calls, and returns false if there was none. Each one removes itself, so this method can be repeated.</summary>
    internal bool EndAll(Refusal reason)
    {
        var hasAny = false;
        _reason = reason;
        foreach (var list in _lists)
        {
            lock (list)
            {
                hasAny |= list.Count > 0;
                foreach (var call in list)
                    call.EndWithoutAnswer(reason);
            }
        }

        return hasAny;
    }
}
