using RaftKv.Engine.Store;

namespace RaftKv.Redis.Execution;

/// <summary>Says which changes of a key can end a client's wait, and with whom the client competes.</summary>
/// <param name="Kind">Only a write of this kind of value leads to another attempt. Null for every change, removals included.</param>
/// <param name="Rivals">
/// Clients with an equal name take turns: if one finds nothing, the others would not either. Null if an attempt takes nothing away, so that
/// all clients attempt after each change.
/// </param>
internal readonly record struct WaitRule(ValueKind? Kind, string? Rivals)
{
    /// <summary>Returns the rule of a command that removes elements from a kind of collection.</summary>
    public static WaitRule ForPop(ValueKind kind) => new(kind, "");
}
