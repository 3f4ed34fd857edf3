using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting;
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
            return new Flush([session.Keys]).Begin(session.Keys, sink);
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
        return new Flush([]).BeginWithDatabases(session, sink);
    }

    private static bool HasOtherOptions(RespArguments a) => a.Count > 2 || (a.Count == 2 && !a.Is(1, "ASYNC"u8) && !a.Is(1, "SYNC"u8));

    /// <summary>Checks all partitions for guards before the first one is emptied, so that a refused command changes nothing.</summary>
    /// <remarks>
    /// An index that is built again while the partitions are emptied loses its entries in the later ones. So a last walk deletes the definitions
    /// that have appeared meanwhile, and their owners build them once more.
    /// </remarks>
    private sealed class Flush(List<IKeyRouter> databases) : WalkingCommand
    {
        private static readonly byte[] Definitions = Text.UTF8.GetBytes(LibraryKeys.IndexDefinitions);

        private int _database;
        private bool _hasCheckedGuards;

        // A single partition checks its guards itself. If it is split on the way, the repeated step reads the guards of its halves.
        private bool _isClearing;

        // The last walk. A step deletes the key that the step before has found, or else looks for the next one.
        private bool _isEndingIndexes;
        private byte[]? _found, _deleted;

        protected override bool OnCatalogueRead(RespSession session, RespOperation operation, CommandResult result)
        {
            databases.AddRange(ReadDatabaseList(result).Select(session.KeysOf));
            return BeginWalk(databases[0], operation);
        }

        protected override void EncodeVisit(PooledBuffer into, byte[]? after)
        {
            if (_isEndingIndexes)
            {
                // A step that is repeated after a split looks again, because the key can be in the other half.
                (_deleted, _found) = (_found, null);
                if (_deleted is null)
                    ScanCommand.Encode(into, Definitions, after, after is not null, [], 1, ScanCommand.PageCeiling, keysOnly: true);
                else
                    DeleteCommand.Encode(into, _deleted);
                return;
            }

            _isClearing = _hasCheckedGuards || (databases.Count == 1 && Walk.Layout.Partitions.Count == 1);
            if (_isClearing)
                ClearCommand.Encode(into);
            else
                ListGuardsCommand.Encode(into);
        }

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            if (!_isClearing && PartitionGuards.TryRead(result.Body, out var guards) && !guards.IsEmpty)
            {
                session.Writer.Error($"STALETOKEN Lock {Text.UTF8.GetString(guards.All[0].Lock)} guards keys of the tenant, so they cannot all be "
                    + "deleted. Nothing was changed.");
                return true;
            }

            if (_isEndingIndexes ? TryEndNextIndexes(operation, result) : TryVisitNext(operation))
                return false;
            _isEndingIndexes = _isClearing && !_isEndingIndexes && Walk.Layout.Partitions.Count > 1;
            if (_isEndingIndexes)
                return BeginWalk(databases[_database], operation);
            if (++_database < databases.Count)
                return BeginWalk(databases[_database], operation);
            if (_isClearing)
            {
                session.Writer.Ok();
                return true;
            }

            _hasCheckedGuards = true;
            _database = 0;
            operation.Plan = Plan with { PossibleEffect = "some partitions of the tenant may be empty and others not; repeat the command" };
            return BeginWalk(databases[0], operation);
        }

        /// <summary>Prepares the next step of the last walk. False after its end.</summary>
        private bool TryEndNextIndexes(RespOperation operation, CommandResult result)
        {
            if (_deleted is not null)
                Walk.ResumeAfter(_deleted);
            else if (result.Scan is var page && page.MoveNext())
                _found = page.Key.ToArray();
            else
                return TryReadNextPage(operation, result);
            return !PrepareStep(operation);
        }
    }
}
