using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// Recognises writes whose result can be the only copy of data. A node takes such a result from its own replica, because a session below
/// feature level 4 may drop it.
/// </summary>
internal static class TakenData
{
    /// <summary>True if a command with its identity may remove data and return it.</summary>
    public static bool MayBeReturnedBy(ReadOnlySpan<byte> command) =>
        CommandLink.Of(command) is { } link
            ? link is { IsRead: false, MaxResultBytes: > 0 }
            : CommandEnvelope.Kind(command) is CommandKind.ListPop or CommandKind.Batch or CommandKind.GroupBatch or CommandKind.Custom;
}
