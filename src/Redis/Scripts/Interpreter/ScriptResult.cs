namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The outcome of a run.</summary>
/// <param name="Reply">Exactly one RESP value.</param>
/// <param name="Time">Time spent in the interpreter.</param>
internal readonly record struct ScriptResult(ScriptEnd End, byte[] Reply, TimeSpan Time);
