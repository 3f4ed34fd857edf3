namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The way in which a run ended.</summary>
internal enum ScriptEnd
{
    /// <summary>The script returned a value, which can be an error reply.</summary>
    Returned,

    /// <summary>The script raised an error. Its earlier writes count.</summary>
    Failed,

    /// <summary>The script exceeded its time, memory or depth. None of its writes count.</summary>
    ExceededLimit,
}
