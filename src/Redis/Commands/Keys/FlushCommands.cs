using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using Text = System.Text.Encoding;

namespace RaftKv.Redis.Commands;

/// <summary>
/// FLUSHDB and FLUSHALL. One log entry empties a partition, in a time that does not depend on its size. The partitions
/// are empty when the client gets the reply.
/// </summary>
internal static class FlushCommands
{
    /// <summary>FLUSHDB [ASYNC | SYNC]</summary>
    public static ReplyPlan FlushDb(RespSession session, RespArguments a, CommandSink sink)
    {
        if (HasOtherOptions(a))
            return ReplyPlan.Fail(Replies.Syntax);
        sink.AuditAction = $"FLUSHDB of database {session.Database}";
        if (WalkingCommand.IsNeeded(session, sink))
            return new Flush([session.Keys], session.Server.Executor.FeatureLevel).Begin(session.Keys, sink);
        ClearCommand.Encode(sink.BeginCommand());
        return ReplyPlan.Of(Replies.Ok);
    }

    /// <summary>Inside MULTI, FLUSHALL runs as FLUSHDB and is allowed only for tenants without other databases.</summary>
    public static string? RefuseInMulti(RespSession session, RespArguments a) =>
        (session.MultiExec.QueuedDatabase ?? session.Database) != 0 || session.Server.HasDatabases(session.TenantId)
        ? "ERR Inside MULTI, FLUSHALL cannot empty several databases; FLUSHDB empties one" : null;

    /// <summary>FLUSHALL [ASYNC | SYNC]</summary>
    public static ReplyPlan FlushAll(RespSession session, RespArguments a, CommandSink sink)
    {
        if (sink.IsExec || HasOtherOptions(a))
            return FlushDb(session, a, sink);
        sink.AuditAction = "FLUSHALL";
        return new Flush([], session.Server.Executor.FeatureLevel).BeginWithDatabases(session, sink);
    }

    private static bool HasOtherOptions(RespArguments a) => a.Count > 2 || (a.Count == 2 && !a.Is(1, "ASYNC"u8) && !a.Is(1, "SYNC"u8));

    /// <summary>Checks all partitions for guards before the first one is emptied, so that a refused command changes nothing.</summary>
    private sealed class Flush(List<IKeyRouter> databases, int level) : WalkingCommand
    {
        private int _database;
        private bool _hasCheckedGuards;
        private FlushSteps? _steps;

        /// <summary>A single partition checks its guards itself. If it is split on the way, the repeated step reads those of its halves.</summary>
        private bool IsOneStep => databases.Count == 1 && Walk.Layout.Partitions.Count == 1;

        protected override bool OnCatalogueRead(RespSession session, RespOperation operation, CommandResult result)
        {
            databases.AddRange(ReadDatabaseList(result).Select(session.KeysOf));
            return BeginWalk(databases[0], operation);
        }

        protected override int Locate() => _hasCheckedGuards ? (_steps ??= new(databases[_database], Walk, level)).Locate() : base.Locate();

        protected override void EncodeVisit(PooledBuffer into, byte[]? after)
        {
            if (_steps is not null)
                _steps.Encode(into);
            else if (IsOneStep)
                ClearCommand.Encode(into);
            else
                ListGuardsCommand.Encode(into);
        }

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            var isClearing = _hasCheckedGuards || IsOneStep;
            if (!isClearing && PartitionGuards.TryRead(result.Body, out var guards) && !guards.IsEmpty)
            {
                session.Writer.Error($"STALETOKEN Lock {Text.UTF8.GetString(guards.All[0].Lock)} guards keys of the tenant, so they cannot all be "
                    + "deleted. Nothing was changed.");
                return true;
            }

            if (_steps?.MoveNext(result) ?? Walk.MoveNext())
                return PrepareStep(operation) || SetPlan(operation);
            _steps = null;
            if (++_database == databases.Count && isClearing)
            {
                session.Writer.Ok();
                return true;
            }

            if (_database == databases.Count)
                (_hasCheckedGuards, _database) = (true, 0);
            return BeginWalk(databases[_database], operation) || SetPlan(operation);
        }

        protected override bool OnFailed(RespSession session, RespOperation operation, string error)
        {
            if (_steps is not { IsPreparing: true })
                return base.OnFailed(session, operation, error);
            _steps.SkipPass();
            return PrepareStep(operation) || SetPlan(operation);
        }

        /// <summary>Sets what a failure of the prepared step means. Returns false, because the reply is not written.</summary>
        private bool SetPlan(RespOperation operation)
        {
            operation.Plan = Plan with
            {
                PossibleEffect = _hasCheckedGuards ? "some partitions of the tenant may be empty and others not; repeat the command" : null,
                HandlesFailures = _steps?.IsPreparing == true,
            };
            return false;
        }
    }
}
