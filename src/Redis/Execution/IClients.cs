namespace RaftKv.Redis.Execution;

/// <summary>Statistics of all clients, for CLIENT LIST and INFO. Thread-safe.</summary>
internal interface IClients
{
    IReadOnlyCollection<RespSession> Sessions { get; }

    int Count { get; }

    int MaxClients { get; }

    long ConnectionsReceived { get; }

    long ConnectionsRefused { get; }

    long CommandsProcessed { get; }

    /// <summary>Commands per second, measured in the last second.</summary>
    long CommandsPerSecond { get; }

    long BytesReceived { get; }

    long BytesSent { get; }

    /// <summary>Memory of all connections, bytes.</summary>
    long HeldBytes { get; }

    /// <summary>Limit for the memory of all connections, bytes.</summary>
    long MaxHeldBytes { get; }
}
