namespace RaftKv.Redis.Channels;

/// <summary>A question to other nodes. Until it has ended, the lock of <see cref="NodeQuestions"/> guards its lists.</summary>
internal sealed class NodeQuestion(List<ulong> missing, TimeSpan timeout, bool needsAll)
{
    private static readonly Action Ended = static () => { };

    private Action? _onEnded;

    /// <summary>Nodes whose answers the question waits for.</summary>
    public List<ulong> Missing => missing;

    public TimeSpan Timeout => timeout;

    /// <summary>False if one answer is enough.</summary>
    public bool NeedsAll => needsAll;

    /// <summary>The answers that are not empty.</summary>
    public List<byte[]> Answers { get; } = [];

    public bool HasEnded => ReferenceEquals(Volatile.Read(ref _onEnded), Ended);

    /// <summary>Returns a question without answers that ends with a task, so that a reply can wait for several questions.</summary>
    public static NodeQuestion EndingWith(Task task)
    {
        var question = new NodeQuestion([], TimeSpan.Zero, needsAll: true);
        task.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(question.End);
        return question;
    }

    /// <summary>Returns the answers of a question when it has ended; none without a question. The caller continues on the thread pool.</summary>
    public static Task<List<byte[]>> CollectAsync(NodeQuestion? question)
    {
        if (question is null)
            return Task.FromResult<List<byte[]>>([]);
        var ended = new TaskCompletionSource<List<byte[]>>(TaskCreationOptions.RunContinuationsAsynchronously);
        question.WhenEnded(() => ended.SetResult(question.Answers));
        return ended.Task;
    }

    /// <summary>Sets the only action that runs at the end, on any thread. It must be quick. After the end it runs at once.</summary>
    public void WhenEnded(Action action)
    {
        if (Interlocked.CompareExchange(ref _onEnded, action, null) is not null)
            action();
    }

    public void End() => Interlocked.Exchange(ref _onEnded, Ended)?.Invoke();
}
