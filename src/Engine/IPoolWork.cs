namespace RaftKv.Engine;

/// <summary>Work for the thread pool in which a failed allocation ends the nodes, and not the process (<see cref="FullHeap"/>).</summary>
public interface IPoolWork : IThreadPoolWorkItem
{
    /// <summary>Does the work.</summary>
    void Run();

    void IThreadPoolWorkItem.Execute()
    {
        try
        {
            Run();
        }
        catch (Exception e) when (FullHeap.TryReport(e))
        {
            return;
        }
    }
}
