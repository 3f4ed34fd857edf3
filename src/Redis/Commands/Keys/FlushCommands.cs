using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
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
    /// <summary>Reads the list of the tenant's databases. FLUSHALL then empties them like FLUSHDB.</summary>
    private static readonly ReplyFormat DatabasesRead = static (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        var databases = new List<IKeyRouter> { s.KeysOf(0) };
        for (var page = result.Scan; page.MoveNext();)
            databases.Add(s.KeysOf(TenantDatabase.Read(page.Key, page.Value).Number));
        operation.Command.Clear();
        operation.Plan = databases is [{ Partitions: 1 }] ? BeginClear(operation.Command, databases) : BeginReadGuards(operation.Command, databases);
        operation.AddressPartition(databases[0], 0);
        return false;
    };

    /// <summary>
    /// Checks all partitions for guards before the first one is emptied, so that a refused command changes nothing.
    /// </summary>
    private static readonly ReplyFormat GuardsRead = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        if (PartitionGuards.TryRead(result.Body, out var guards) && !guards.IsEmpty)
        {
            s.Writer.Error($"STALETOKEN Lock {Text.UTF8.GetString(guards.All[0].Lock)} guards keys of the tenant, so they cannot all be "
                + "deleted. Nothing was changed.");
            return true;
        }

        if (TryNextPartition(operation, plan))
            return false;
        var databases = (IReadOnlyList<IKeyRouter>)plan.State!;
        operation.Command.Clear();
        operation.Plan = BeginClear(operation.Command, databases) with
        {
            PossibleEffect = "some partitions of the tenant may be empty and others not; repeat the command",
        };
        operation.AddressPartition(databases[0], 0);
        return false;
    };

    private static readonly ReplyFormat PartitionCleared =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        if (Replies.TryWriteError(s, results.Next()))
            return true;
        if (TryNextPartition(operation, plan))
            return false;
        s.Writer.Ok();
        return true;
    };

    /// <summary>FLUSHDB [ASYNC | SYNC]</summary>
    public static ReplyPlan FlushDb(RespSession session, RespArguments a, CommandSink sink)
    {
        if (HasOtherOptions(a))
            return ReplyPlan.Fail(Replies.Syntax);
        sink.AuditAction = $"FLUSHDB of database {session.Database}";
        IReadOnlyList<IKeyRouter> databases = [session.Keys];
        return session.Keys.Partitions > 1 && !sink.IsExec ? BeginReadGuards(sink.BeginCommand(), databases)
            : BeginClear(sink.BeginCommand(), databases);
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
        ScanCommand.Encode(sink.BeginCommand(), TenantDatabase.PrefixOf(session.TenantId), [], false, [], TenantDatabase.Count,
            ScanCommand.PageCeiling);
        return new ReplyPlan { Write = DatabasesRead, ResultCount = 1, IsForCatalogue = true };
    }

    private static bool HasOtherOptions(RespArguments a) => a.Count > 2 || (a.Count == 2 && !a.Is(1, "ASYNC"u8) && !a.Is(1, "SYNC"u8));

    private static ReplyPlan BeginReadGuards(Engine.Buffers.PooledBuffer into, IReadOnlyList<IKeyRouter> databases)
    {
        ListGuardsCommand.Encode(into);
        return new ReplyPlan { Write = GuardsRead, ResultCount = 1, State = databases };
    }

    private static ReplyPlan BeginClear(Engine.Buffers.PooledBuffer into, IReadOnlyList<IKeyRouter> databases)
    {
        ClearCommand.Encode(into);
        return new ReplyPlan { Write = PartitionCleared, ResultCount = 1, State = databases };
    }

    /// <summary>
    /// Continues with the next partition, also of the next database. FirstNumber is the index of the current database.
    /// </summary>
    private static bool TryNextPartition(RespOperation operation, in ReplyPlan plan)
    {
        if (operation.TryNextPartition())
            return true;
        var (databases, next) = ((IReadOnlyList<IKeyRouter>)plan.State!, plan.FirstNumber + 1);
        if (next >= databases.Count)
            return false;
        operation.Plan = new ReplyPlan
        {
            Write = plan.Write,
            ResultCount = 1,
            State = databases,
            FirstNumber = next,
            PossibleEffect = plan.PossibleEffect,
        };
        operation.AddressPartition(databases[(int)next], 0);
        return true;
    }
}
