using System.IO.Pipelines;

namespace RaftKv.Redis.Connections;

/// <summary>Handles pipes whose client is gone. Clients disconnect at any time, so this is not an error of the node.</summary>
internal static class ClosedPipe
{
    /// <summary>True for an exception that means that the client is gone.</summary>
    public static bool IsClientGone(Exception e) => e is IOException or OperationCanceledException or InvalidOperationException;

    /// <summary>Reads from a pipe. A failed pipe throws here already; the exception is returned in the task instead.</summary>
    public static ValueTask<ReadResult> ReadAsync(PipeReader input)
    {
        try
        {
            return input.ReadAsync();
        }
        catch (Exception e) when (IsClientGone(e))
        {
            return ValueTask.FromException<ReadResult>(e);
        }
    }
}
