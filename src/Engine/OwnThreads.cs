namespace RaftKv.Engine;

/// <summary>Runs each task on a new thread that can wait and end in a full heap (<see cref="FullHeap.ThreadOf"/>).</summary>
/// <remarks>Give such a task <see cref="TaskCreationOptions.HideScheduler"/>, or the tasks that it starts get threads too.</remarks>
public sealed class OwnThreads : TaskScheduler
{
    private OwnThreads()
    {
    }

    public static OwnThreads Scheduler { get; } = new();

    protected override void QueueTask(Task task) =>
        new Thread(FullHeap.ThreadOf(() => TryExecuteTask(task))) { Name = "raftkv-task", IsBackground = true }.UnsafeStart();

    protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

    protected override IEnumerable<Task> GetScheduledTasks() => [];
}
