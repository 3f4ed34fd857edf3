namespace RaftKv.AspNetCore.Hubs;

/// <summary>What an <see cref="Envelope"/> asks of an instance. Nodes exchange these numbers, so the list is append-only.</summary>
internal enum EnvelopeKind : byte
{
    SendToAll = 1,
    SendToGroups = 2,
    SendToUsers = 3,
    SendToConnections = 4,
    AddToGroup = 5,
    RemoveFromGroup = 6,

    /// <summary>Send a call to a connection, and return its result.</summary>
    Call = 7,

    /// <summary>Confirm that the result of a call is still awaited.</summary>
    CheckCall = 8,

    CancelCall = 9,
    Result = 10,
}
