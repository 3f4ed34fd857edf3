namespace RaftKv.Redis.Protocol;

internal enum RespParseStatus
{
    Incomplete,

    /// <summary>A whole command: <see cref="RespParser.Arguments"/>.</summary>
    Command,

    /// <summary>An empty line or array, which needs no reply.</summary>
    Empty,

    /// <summary>
    /// A command over a limit was skipped. The reply is <see cref="RespParser.Problem"/>, and the connection continues.
    /// </summary>
    Oversized,

    /// <summary>The bytes are not RESP. The reply is <see cref="RespParser.Problem"/>, and the connection is closed.</summary>
    Error,
}
