namespace RaftKv.Hosting.Backup;

/// <summary>Measures the rate of work in the last 30 to 60 seconds, beginning with its creation. Not thread-safe.</summary>
internal sealed class RecentRate
{
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(30);

    /// <summary>A shorter measurement would show only how quickly the buffers fill.</summary>
    private static readonly TimeSpan MinTime = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _clock;
    private (long At, double Done) _older;
    private (long At, double Done) _newer;

    public RecentRate(TimeProvider clock, double done)
    {
        _clock = clock;
        _older = _newer = (clock.GetTimestamp(), done);
    }

    /// <summary>Notes the work that is done so far, and returns the seconds that the rest will take; null if that is not known yet.</summary>
    public double? EstimateSeconds(double done, double total)
    {
        if (_clock.GetElapsedTime(_newer.At) >= Window)
            (_older, _newer) = (_newer, (_clock.GetTimestamp(), done));
        var elapsed = _clock.GetElapsedTime(_older.At);
        return elapsed < MinTime || done <= _older.Done ? null : Math.Max(0, total - done) / (done - _older.Done) * elapsed.TotalSeconds;
    }
}
