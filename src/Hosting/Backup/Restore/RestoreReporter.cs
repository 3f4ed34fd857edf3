namespace RaftKv.Hosting.Backup;

/// <summary>Reports the progress of a restore, and the reason while it waits. Thread-safe; one report at a time.</summary>
internal sealed class RestoreReporter(IProgress<RestoreProgress>? progress, long totalBytes)
{
    private readonly Lock _gate = new();
    private (RestoreStep Step, long Keys, long Bytes) _last;

    /// <summary>Reports that the restore goes on.</summary>
    public void Report(RestoreStep step, long keys, long bytes)
    {
        lock (_gate)
        {
            _last = (step, keys, bytes);
            Send(null);
        }
    }

    /// <summary>Reports why a request is sent again.</summary>
    public void ReportObstacle(string reason)
    {
        lock (_gate)
            Send(reason);
    }

    private void Send(string? obstacle) => progress?.Report(new RestoreProgress
    {
        Step = _last.Step, Keys = _last.Keys, Bytes = _last.Bytes, TotalBytes = totalBytes, Obstacle = obstacle,
    });
}
