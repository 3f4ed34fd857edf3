namespace RaftKv.Redis.Scripts;

/// <summary>Ends the run of a job without any effect. A script cannot catch it.</summary>
/// <param name="error">The client's reply; null if the job runs again.</param>
internal sealed class ScriptStopException(string? error) : Exception(error)
{
    public string? Error { get; } = error;

    /// <summary>True if the run has exceeded a limit. Reads of different moments can lead a correct script there.</summary>
    public bool IsLimit { get; init; }

    /// <summary>True if a request has failed. That does not depend on what the script has read.</summary>
    public bool IsOutage { get; init; }
}
