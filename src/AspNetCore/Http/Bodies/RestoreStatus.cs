using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.AspNetCore.Http;

/// <summary>Progress of a restore, as JSON.</summary>
internal sealed record RestoreStatus
{
    /// <summary>The present step: loading, comparing or completing.</summary>
    public string Step { get; init; } = "loading";

    /// <summary>Number of keys that have been loaded.</summary>
    public long Keys { get; init; }

    /// <summary>Bytes of keys and values that have been loaded.</summary>
    public long Bytes { get; init; }

    /// <summary>Approximate bytes of keys and values that will be loaded.</summary>
    public long TotalBytes { get; init; }

    /// <summary>Share of the loading and comparing that is done, from 0 to 100; null while it is not known.</summary>
    public int? Percent { get; init; }

    /// <summary>Estimated milliseconds until the restore ends; null while that is not known.</summary>
    public long? TimeLeftMs { get; init; }

    /// <summary>Why the restore waits, for example because a disk is full; null while it goes on.</summary>
    public string? Obstacle { get; init; }

    /// <summary>Why the restore has failed; null if it has not.</summary>
    public string? Problem { get; init; }

    public static RestoreStatus Of(RestoreProgress progress) => new()
    {
        Step = progress.Step switch
        {
            RestoreStep.Loading => "loading",
            RestoreStep.Comparing => "comparing",
            _ => "completing",
        },
        Keys = progress.Keys,
        Bytes = progress.Bytes,
        TotalBytes = progress.TotalBytes,
        Percent = progress.Percent,
        TimeLeftMs = (long?)progress.TimeLeft?.TotalMilliseconds,
        Obstacle = progress.Obstacle,
    };

    public RestoreProgress ToProgress() => new()
    {
        Step = Enum.TryParse<RestoreStep>(Step, ignoreCase: true, out var step) ? step : RestoreStep.Completing,
        Keys = Keys,
        Bytes = Bytes,
        TotalBytes = TotalBytes,
        Percent = Percent,
        TimeLeft = TimeLeftMs is { } left ? TimeSpan.FromMilliseconds(left) : null,
        Obstacle = Obstacle,
    };
}
