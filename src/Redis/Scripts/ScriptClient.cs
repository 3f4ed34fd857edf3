using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>The state of one connection's scripts.</summary>
internal sealed class ScriptClient
{
    /// <summary>The lane of all its unfinished jobs; null without such jobs. <see cref="ScriptLanes"/> changes it and their number.</summary>
    public ScriptLane? Lane { get; set; }

    public int Jobs { get; set; }

    /// <summary>True if the next script should wait for the earlier ones, so that it can begin in a better lane.</summary>
    public bool ShouldChangeLane { get; set; }

    /// <summary>True if its latest long run has exceeded a limit of the interpreter.</summary>
    public bool HasExceededLimit { get; set; }

    /// <summary>Number of ordinary commands that have run in the lane since the last script.</summary>
    public int Followers { get; set; }

    /// <summary>Number of further rounds that expect a conflict.</summary>
    public int BusyRounds { get; set; }

    /// <summary>The timeout of a pipeline's jobs begins anew with each of its commits. This is the latest such deadline.</summary>
    public long Deadline { get; set; } = long.MinValue;

    public static ScriptClient Of(RespSession session) => (ScriptClient)(session.ScriptState ??= new ScriptClient());
}
