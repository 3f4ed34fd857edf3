using RaftKv.Engine;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>Steps of a restore.</summary>
public enum RestoreStep
{
    /// <summary>The groups receive the records of the backup.</summary>
    Loading = 0,

    /// <summary>All records are sent, and the last of them are compared with the backup.</summary>
    Comparing = 1,

    /// <summary>The tenants appear.</summary>
    Completing = 2,
}

/// <summary>Progress of a restore.</summary>
public sealed class RestoreProgress
{
    /// <summary>The present step.</summary>
    public RestoreStep Step { get; init; }

    /// <summary>Number of keys that have been loaded.</summary>
    public long Keys { get; init; }

    /// <summary>Bytes of keys and values that have been loaded.</summary>
    public long Bytes { get; init; }

    /// <summary>Approximate bytes of keys and values that the restore will load; 0 if that is not known.</summary>
    public long TotalBytes { get; init; }

    /// <summary>Share of the loading and comparing that is done, from 0 to 100. It never falls. Null while it is not known.</summary>
    public int? Percent { get; init; }

    /// <summary>Estimated time until the end. Null in the first second, during an <see cref="Obstacle"/>, and without a known size.</summary>
    public TimeSpan? TimeLeft { get; init; }

    /// <summary>Why the restore waits, for example because a disk is full; null while it goes on.</summary>
    public string? Obstacle { get; init; }

    /// <summary>Returns a line for operators, such as "42 %, about 3 min left: 5.1 GB of about 10.3 GB are loaded".</summary>
    public override string ToString() => Obstacle is null ? Summarize() : $"{Summarize()}: {Obstacle}";

    /// <summary>Returns the same line without the obstacle, which can name tenants and addresses.</summary>
    internal string Summarize()
    {
        var activity = Obstacle is not null ? "waiting" : Step switch
        {
            RestoreStep.Loading when Bytes == 0 => "reading the backup",
            RestoreStep.Loading when TotalBytes == 0 => $"{SizeText.Of(Bytes)} are loaded",
            RestoreStep.Loading => $"{SizeText.Of(Bytes)} of about {SizeText.Of(TotalBytes)} are loaded",
            RestoreStep.Comparing => $"comparing {SizeText.Of(Bytes)} with the backup",
            _ => "completing",
        };
        return Percent is null ? activity
            : TimeLeft > TimeSpan.Zero ? $"{Percent} %, about {QuantityText.RoundTime(TimeLeft.Value)} left: {activity}"
            : $"{Percent} %: {activity}";
    }
}
