using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <summary>A RENAME, RENAMENX or COPY inside one partition. If a split separates its keys on the way, it goes on as a transfer.</summary>
/// <remarks>Later writes to its keys wait for the reply, see <see cref="RenamedKeys"/>.</remarks>
internal sealed class SeparableRename(ReplyPlan inPlace, KeyTransfer transfer) : SteppedCommand
{
    /// <summary>The plan of the command without the transfer.</summary>
    public ReplyPlan InPlace => inPlace;

    protected override bool IsExclusive => false;

    public ReplyPlan Begin() => Plan;

    public override bool ContinueAfterSplit(RespSession session, RespOperation operation) => transfer.ContinueAfterSplit(session, operation);

    protected override bool Continue(RespSession session, RespOperation operation, ref ResultCursor results) =>
        inPlace.Write!(session, operation, inPlace, ref results);
}
