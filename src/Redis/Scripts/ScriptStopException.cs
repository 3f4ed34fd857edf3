namespace RaftKv.Redis.Scripts;

/// <summary>Ends the run of a job without any effect. A script cannot catch it.</summary>
/// <param name="error">The client's reply; null if the job runs again.</param>
internal sealed class ScriptStopException(string? error) : Exception(error)
{
    public string? Error { get; } = error;

    /// <summary>
    /// True if the error holds whatever the script has read, as that of an outage does. Any other error needs a check of the reads, because
    /// values of different moments can lead a correct script there.
    /// </summary>
    public bool IsFinal { get; init; }
}
