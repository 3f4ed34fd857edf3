namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Ends a run that exceeded a limit. The message is the error reply.</summary>
internal sealed class ScriptLimitException(string message) : Exception(message)
{
    public static ScriptLimitException TooDeep() => new("ERR Script exceeded its limit of nested calls (stack overflow)");

    public static ScriptLimitException NoMemory() => new("OOM Script needs more memory than the node has free for it");
}
