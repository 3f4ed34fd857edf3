using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Tenants;

/// <summary>Requests that wait until the record of their tenant has been read.</summary>
public sealed class TenantRoutesTests
{
    /// <summary>Otherwise a later request could find the new routes and overtake them.</summary>
    [Fact]
    public void Waiting_requests_are_sent_in_their_order_before_the_routes_are_published()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var record = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 1)] };
        var write = new Request { Kind = OperationKind.Write, Route = PartitionRoute.Catalogue };
        PutCommand.Encode(write.Command, TenantRecord.KeyOf("orders"), record.Write());
        catalogue.Submit(write);

        var executor = new RecordingExecutor(catalogue);
        var routes = new TenantRoutes(executor, "orders");
        var hash = routes.HashOf("k"u8);
        Request[] requests = [new(), new(), new()];
        foreach (var request in requests)
        {
            request.Address(routes, hash);
            Assert.True(routes.TryReroute(request));
        }

        var read = Assert.Single(executor.Submitted);
        executor.Submitted.Clear();
        executor.OnSubmit = () => Assert.Equal(PartitionRoute.Unknown, routes.RouteOf(hash));
        catalogue.Submit(read);
        Assert.Equal(requests, executor.Submitted);
        Assert.Equal(new PartitionRoute(1, 7), routes.RouteOf(hash));
    }

    /// <summary>The shard of the new group may ask before the routes are published, or while they change.</summary>
    [Fact]
    public void A_test_for_stale_routes_keeps_the_latest_routes_of_its_moment()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var before = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 1)] };
        var write = new Request { Kind = OperationKind.Write, Route = PartitionRoute.Catalogue };
        PutCommand.Encode(write.Command, TenantRecord.KeyOf("orders"), before.With(0, new TenantPartition(7, 2)).Write());
        catalogue.Submit(write);

        var executor = new RecordingExecutor(catalogue);
        var routes = new TenantRoutes(executor, "orders", before);
        var (rerouted, left) = (new Request(), new Request());
        rerouted.Address(routes, 0);
        left.Address(routes, 0);
        Assert.True(routes.TryReroute(rerouted));
        var earlier = routes.CreateStaleTest();
        Predicate<Operation>? meanwhile = null;
        executor.OnSubmit = () => meanwhile = routes.CreateStaleTest();
        catalogue.Submit(Assert.Single(executor.Submitted));
        Assert.Equal((false, true, false), (meanwhile!(rerouted), meanwhile(left), earlier(left)));
    }

    /// <summary>On a slow network the record arrives late. A read that began anew every 250 ms would never end.</summary>
    [Fact]
    public void The_record_is_read_until_the_first_waiting_request_is_past_its_deadline()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var executor = new RecordingExecutor(catalogue);
        var routes = new TenantRoutes(executor, "orders");
        var second = 1_000_000_000L;
        Wait(5 * second);
        var read = Assert.Single(executor.Submitted);
        Assert.Equal(executor.Now + (5 * second), read.Deadline);
        Wait(9 * second);
        Assert.Equal(executor.Now + (5 * second), read.Deadline);
        Wait(2 * second);
        Assert.Equal(executor.Now + (2 * second), read.Deadline);
        Wait(second / 1000);
        Assert.Equal(executor.Now + (second / 4), read.Deadline);

        void Wait(long time)
        {
            var request = new Request { Deadline = executor.Now + time };
            request.Address(routes, routes.HashOf("k"u8));
            Assert.True(routes.TryReroute(request));
        }
    }

    /// <summary>
    /// Requests keep coming, so after an outage the oldest one is always close to its deadline. On a slow network no read of 250 ms would
    /// succeed again. Without a leader, a longer read would only delay the end of the requests.
    /// </summary>
    [Theory]
    [InlineData(true, new long[] { 250, 500, 1_000, 2_000, 4_000, 4_000 })]
    [InlineData(false, new long[] { 250, 250, 250, 250, 250, 250 })]
    public void The_next_read_gets_more_time_if_a_reachable_leader_has_not_answered(bool hasLeader, long[] milliseconds)
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var executor = new RecordingExecutor(catalogue) { HasLeader = hasLeader };
        var routes = new TenantRoutes(executor, "orders");
        for (var i = 0; i < 200; i++)
        {
            var request = new Request { Deadline = executor.Now + (i * 100_000_000L) };
            request.Address(routes, routes.HashOf("k"u8));
            Assert.True(routes.TryReroute(request));
        }

        foreach (var expected in milliseconds)
        {
            var read = executor.Submitted[^1];
            Assert.Equal(expected, (read.Deadline - executor.Now) / 1_000_000);
            executor.Now = read.Deadline;
            read.Complete(OperationStatus.Unavailable, "no answer in time");
        }
    }

    private sealed class Request : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }

    private sealed class RecordingExecutor(MemoryExecutor inner) : IOperationExecutor
    {
        public List<Operation> Submitted { get; } = [];

        public Action? OnSubmit { get; set; }

        public long Now { get; set; } = inner.Now;

        public bool HasLeader { get; init; } = true;

        public void Submit(Operation operation)
        {
            OnSubmit?.Invoke();
            Submitted.Add(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            inner.TryReadLocal(route, key, value, out found, out header);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);

        public bool IsLeaderReachable(uint group) => HasLeader;
    }
}
