using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>A follower guesses the record of a unique value. That saves a request, and never decides the result.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FollowerLookupTests
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(4, 2)]
    public async Task Only_a_right_guess_in_one_partition_saves_the_second_request(int partitions, int requests)
    {
        await using var t = await IndexedTenant.StartAsync(partitions);
        var (client, follower) = (t.Tenant.Client, new Follower(t.Node.Executor));
        var people = new Tenant(new TenantClient(follower, client.Keys, client.Limits, client.Timeout, null, client.Context))
            .Records("p/", PersonJson.Default.Person);
        await t.People.FindAsync("email", "a@x");
        Assert.Equal((null, null, requests), await FindAsync(lags: false));
        await t.People.PutAsync("ann", new Person("a@x", 1));
        Assert.Equal(("ann", 1, 2), await FindAsync(lags: true));
        Assert.Equal(("ann", 1, requests), await FindAsync(lags: false));
        await t.People.PutAsync("ann", new Person("a@x", 2));
        Assert.Equal(("ann", 2, requests), await FindAsync(lags: true));
        await t.People.PutAsync("ann", new Person("b@x", 2));
        Assert.Equal((null, null, 2), await FindAsync(lags: true));
        await t.People.PutAsync("bob", new Person("a@x", 3));
        Assert.Equal(("bob", 3, 2), await FindAsync(lags: true));

        async Task<(string?, int?, int)> FindAsync(bool lags)
        {
            (follower.Lags, follower.Requests) = (lags, 0);
            var found = await people.FindAsync("email", "a@x");
            return (found?.Key, found?.Value.Age, follower.Requests);
        }
    }

    /// <summary>Has no lease. While it lags, it repeats its last guess.</summary>
    private sealed class Follower(IOperationExecutor inner) : IOperationExecutor
    {
        private (byte[] Value, bool Found, RecordHeader Header) _guess;

        public bool Lags { get; set; }

        public int Requests { get; set; }

        public long Now => inner.Now;

        public int FeatureLevel => inner.FeatureLevel;

        public TimeProvider? CallerClock => inner.CallerClock;

        public void Submit(Operation operation)
        {
            Requests++;
            inner.Submit(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
        {
            (found, header) = (false, default);
            return false;
        }

        public bool TryGuessLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
        {
            if (!Lags)
            {
                using var current = new PooledBuffer();
                Assert.True(inner.TryGuessLocal(route, key, current, out found, out header));
                _guess = (current.Span.ToArray(), found, header);
            }

            value.Write(_guess.Value);
            (found, header) = (_guess.Found, _guess.Header);
            return true;
        }

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
