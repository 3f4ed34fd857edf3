using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>A command of a <see cref="ScriptJob"/>, as the client has sent it.</summary>
internal sealed record ScriptStep(RespCommand Command, byte[][] Arguments)
{
    /// <summary>Index of the first key of EVAL.</summary>
    private const int FirstKey = 3;

    /// <summary>Memory of an array beside its bytes.</summary>
    private const long ArrayBytes = 40;

    /// <summary>Null for an ordinary command, and after an error.</summary>
    public CompiledScript? Script { get; init; }

    /// <summary>The reply of a script that cannot begin; otherwise null.</summary>
    public string? Error { get; init; }

    public int KeyCount { get; init; }

    /// <summary>Memory of the script that was compiled for this step. The job keeps it even if the cache drops it.</summary>
    public long CompiledBytes { get; init; }

    public long Bytes => CompiledBytes + Arguments.Sum(static argument => ArrayBytes + argument.Length);

    /// <summary>KEYS of a script, or the first key of another command.</summary>
    public ArraySegment<byte[]> Keys => Command.IsScript ? new(Arguments, FirstKey, KeyCount) : new(Arguments, 1, Command.Keys.First == 1 ? 1 : 0);

    /// <summary>ARGV of a script.</summary>
    public ArraySegment<byte[]> Values => new ArraySegment<byte[]>(Arguments)[(FirstKey + KeyCount)..];

    public bool IsReadOnly => Command.Flags.HasFlag(CommandFlags.ReadOnly) || Script?.Traits.HasFlag(ScriptTraits.NoWrites) is true;
}
