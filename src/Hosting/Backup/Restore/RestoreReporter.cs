namespace RaftKv.Hosting.Backup;

/// <summary>Reports the progress of a restore, its time left, and the reason while it waits. Thread-safe; one report at a time.</summary>
/// <remarks>Invariant: the percentage never falls, and reaches 100 only when all records are compared (<c>RestoreProgressTests</c>).</remarks>
internal sealed class RestoreReporter(IProgress<RestoreProgress>? progress, RestoreSize announced, TimeProvider clock)
{
    private readonly Lock _gate = new();
    private RestoreStep _step;
    private RestoreSize _read;
    private RecentRate? _rate;
    private double? _secondsLeft;
    private long _keys;
    private long _bytes;
    private int? _percent;

    /// <summary>The last report.</summary>
    public RestoreProgress Latest { get; private set; } = new();

    /// <summary>Reports that more records are read, of which these keys and bytes are loaded.</summary>
    public void AddLoaded(RestoreSize read, long keys, long bytes)
    {
        // A sender that is still reading increments shows with empty pieces that it is alive.
        if (read.Records == 0)
            return;
        lock (_gate)
        {
            _read = new(_read.Records + read.Records, _read.Bytes + read.Bytes);
            _keys += keys;
            _bytes += bytes;
            // The wait for the first records, such as for the files of a long chain, says nothing about the rate.
            _rate ??= new(clock, _read.Work);
            var work = announced.EstimateTotal(_read)?.Work;
            _secondsLeft = work is null ? null : _rate.EstimateSeconds(_read.Work, work.Value);
            if (work is not null)
                _percent = Math.Clamp((int)(100.0 * _read.Work / work.Value), _percent ?? 0, 99);
            Send(null);
        }
    }

    /// <summary>Reports that all records are sent, and the restore waits for the last comparisons.</summary>
    public void BeginComparing()
    {
        lock (_gate)
        {
            (_step, _percent, _secondsLeft) = (RestoreStep.Comparing, 99, 0);
            Send(null);
        }
    }

    public void BeginCompleting()
    {
        lock (_gate)
        {
            (_step, _percent, _secondsLeft) = (RestoreStep.Completing, 100, 0);
            Send(null);
        }
    }

    /// <summary>Reports why a request is sent again.</summary>
    public void ReportObstacle(string reason)
    {
        lock (_gate)
            Send(reason);
    }

    private void Send(string? obstacle)
    {
        Latest = new RestoreProgress
        {
            Step = _step,
            Keys = _keys,
            Bytes = _bytes,
            TotalBytes = _step == RestoreStep.Loading ? announced.EstimateTotal(_read)?.Bytes ?? 0 : _bytes,
            Percent = _percent,
            TimeLeft = obstacle is null && _secondsLeft < int.MaxValue ? TimeSpan.FromSeconds(_secondsLeft.Value) : null,
            Obstacle = obstacle,
        };
        progress?.Report(Latest);
    }
}
