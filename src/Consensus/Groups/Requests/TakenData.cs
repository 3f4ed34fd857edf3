using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>Recognises writes whose result can be the only copy of data. Such a result must survive the loss of the leader's answer.</summary>
internal static class TakenData
{
    /// <summary>True if a command with its identity may remove data and return it.</summary>
    public static bool MayBeReturnedBy(ReadOnlySpan<byte> command) =>
        CommandLink.Of(command) is { } link
            ? link is { IsRead: false, MaxResultBytes: > 0 }
            : CommandEnvelope.Kind(command) is CommandKind.ListPop or CommandKind.Batch or CommandKind.GroupBatch or CommandKind.Custom;
}
