namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>A script's only access to the node. An exception of any member ends the run, and the script cannot catch it.</summary>
internal interface IScriptHost
{
    /// <summary>Runs a command. Returns one RESP value of the given version, which stays valid until the next call.</summary>
    /// <param name="command">The name and the arguments, with one byte in each char.</param>
    ValueTask<ReadOnlyMemory<byte>> CallAsync(string[] command, int protocol, CancellationToken cancellation);

    /// <summary>Runs a command whose result the script discards. The reply matters only if it is an error.</summary>
    ValueTask<ReadOnlyMemory<byte>> CallUnseenAsync(string[] command, int protocol, CancellationToken cancellation) =>
        CallAsync(command, protocol, cancellation);

    /// <summary>Reserves further bytes until the run has ended. False ends the run.</summary>
    bool TryReserve(long bytes);

    /// <summary>True if the caller may run the command. Null if the command is unknown.</summary>
    bool? IsAllowed(string[] command) => true;

    /// <summary>Receives a short, printable line of <c>redis.log</c>, with a level from 0 (debug) to 3 (warning).</summary>
    void Log(int level, string message)
    {
    }
}
