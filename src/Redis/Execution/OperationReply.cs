using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Redis.Execution;

/// <summary>Writes the reply of a completed operation: by the command's plan, or an error for an operation that failed.</summary>
internal static class OperationReply
{
    /// <summary>Writes the reply. False if the command needs another step, which the operation then holds.</summary>
    public static bool Write(RespSession session, RespOperation operation)
    {
        // An operation that no group gets has the status of its last use.
        var isLocal = operation.Plan.IsLocal || operation.Plan.Steps is ScriptedCommand;
        if (operation.IsPartitionDivided && !isLocal)
            return operation.Plan.Steps?.ContinueAfterSplit(session, operation) ?? SeparatedKeys.Refuse(session, operation);
        if (operation.Plan.HandlesFailures || isLocal)
        {
            var result = operation.Status == OperationStatus.Completed && !isLocal ? new ResultCursor(operation, isBatch: false) : default;
            return operation.Plan.Write!(session, operation, operation.Plan, ref result);
        }

        switch (operation.Status)
        {
            case OperationStatus.Completed:
                var results = new ResultCursor(operation, operation.Plan.IsBatch);
                if (!Replies.IsRefusal(results.Overall.Status)
                    || (operation.Plan.HandlesRefusals && results.Overall.Status == ResultStatus.StaleToken))
                    return operation.Plan.Write!(session, operation, operation.Plan, ref results);
                var isApart = results.Overall is { Status: ResultStatus.DifferentPartitions, Body.IsEmpty: true };
                session.Writer.Error((isApart ? SeparatedKeys.FindRefusal(operation) : null) ?? Replies.Describe(results.Overall));
                break;
            case OperationStatus.Unavailable or OperationStatus.OutcomeUnknown when operation.Plan.PossibleEffect is { } pending:
                session.Writer.Error($"UNKNOWN {pending}: {operation.Reason}");
                break;
            default:
                session.Writer.Error(DescribeFailure(operation));
                break;
        }
        return true;
    }

    /// <summary>Returns the error for an operation that has ended without a result.</summary>
    public static string DescribeFailure(Operation operation)
    {
        if (operation.Status == OperationStatus.Unavailable)
            return operation.Refusal!.ToRedisError();
        Invariant.That(operation.Status == OperationStatus.OutcomeUnknown, $"an operation was given back with status {operation.Status}");
        return operation.Kind == OperationKind.Write
            ? $"UNKNOWN the write may or may not have taken effect (request {operation.Request}): {operation.Reason}"
            : $"TRYAGAIN {operation.Reason}";
    }
}
