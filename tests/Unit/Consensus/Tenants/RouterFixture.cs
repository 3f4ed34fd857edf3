using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.Server.Http;

namespace RaftKv.Tests.Unit.Consensus.Tenants;

/// <summary>A node's routers above an executor that only collects operations. The test answers them, in any order.</summary>
internal sealed class RouterFixture : IOperationExecutor
{
    private readonly ManualClock _clock = new();

    public RouterFixture(string? awaited = null)
    {
        Routers = new TenantRouters(this, _clock, awaited, new(new(static () => 16 << 20, shards: 1)));
        Keys = Routers.Of("orders");
    }

    public static TenantRecord Whole { get; } = new() { Id = 7, InitialPartitionCount = 1, Partitions = [new(7, 1)] };

    public static TenantRecord Moved { get; } = Whole.With(0, new TenantPartition(7, 2));

    public static TenantRecord Split { get; } = Whole.With(0, new(8, 1, 1), new(9, 2, 1));

    public TenantRouters Routers { get; }

    public IKeyRouter Keys { get; }

    /// <summary>The operations without an answer, in the order of their submission.</summary>
    public List<Operation> Unanswered { get; } = [];

    public List<Request> Requests => [.. Unanswered.OfType<Request>()];

    /// <summary>The record in the catalogue; null if there is none.</summary>
    public TenantRecord? Record { get; set => (field, Revision) = (value, Revision + 1); } = Whole;

    public ulong Revision { get; private set; } = 1;

    /// <summary>The answer of all groups to a read of the tenure.</summary>
    public long Tenure { get; set; } = 1;

    public long Now { get; private set; }

    public int FeatureLevel { get; set; } = Engine.State.FeatureLevel.Current;

    /// <summary>Returns a key in one half of <see cref="Split"/>.</summary>
    public static string KeyIn(int half, string prefix = "k") => Enumerable.Range(0, 100).Select(i => prefix + i)
        .First(key => new TenantMap(Split).IndexOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key))) == half);

    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        operation.Begin(this);
        Unanswered.Add(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        throw new NotSupportedException();

    public GroupTime TimeOf(uint group) => default;

    public bool IsLeaderReachable(uint group) => true;

    /// <summary>Submits a batch that writes the keys, with five seconds of time.</summary>
    public Request Write(string keys = "k", IKeyRouter? router = null)
    {
        var request = new Request { Kind = OperationKind.Write, Deadline = Now + 5_000_000_000 };
        var found = new RequestKeys(router ?? Keys);
        var batch = new BatchBuilder(request.Command, true);
        var areTogether = true;
        foreach (var key in keys.Split(' ').Select(Encoding.UTF8.GetBytes))
        {
            using var put = new PooledBuffer();
            PutCommand.Encode(put, key, "v"u8);
            batch.Add(put.Span);
            areTogether &= found.TryAdd(key);
        }

        if (areTogether)
            request.Address(found);
        else
            request.AddressTransaction(found.Router);
        Submit(request);
        return request;
    }

    public void Answer(Operation operation, ResultStatus status = ResultStatus.Ok)
    {
        CommandResult.Write(operation.Result, status);
        Complete(operation);
    }

    /// <summary>Answers the routers' own reads, until there is none.</summary>
    public void AnswerReads()
    {
        while (Unanswered.Find(o => o is not Request) is { } read)
        {
            var isRecord = read.Route == PartitionRoute.Catalogue;
            read.Result.WriteByte((byte)(isRecord && Record is null ? ResultStatus.NotFound : ResultStatus.Ok));
            read.Result.WriteUInt64(Revision);
            // The body of a record begins with its kind and its expiry.
            read.Result.Write(isRecord ? [.. new byte[9], .. Record?.Write() ?? []] : BitConverter.GetBytes(Tenure));
            Complete(read);
        }
    }

    /// <summary>Changes the record in this node's replica of the catalogue.</summary>
    public void Publish(TenantRecord? record)
    {
        Record = record;
        Routers.OnCatalogueChanged();
        AnswerReads();
    }

    public void Pass(int seconds)
    {
        Now += seconds * 1_000_000_000L;
        _clock.Tick();
    }

    private void Complete(Operation operation)
    {
        Unanswered.Remove(operation);
        operation.Complete(OperationStatus.Completed, null);
    }

    internal sealed class Request : Operation
    {
        public int Completions { get; private set; }

        public bool HasEnded => Completions > 0;

        public int Tenure => CommandEnvelope.Tenure(Command.Span);

        public bool IsInPipeline { get; set; }

        protected internal override bool HasTimeoutPerTurn => IsInPipeline;

        protected internal override void OnCompleted() => Completions++;
    }
}
