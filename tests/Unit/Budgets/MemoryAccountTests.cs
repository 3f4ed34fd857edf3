using RaftKv.Engine.Budgets;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

public sealed class MemoryAccountTests
{
    private const long Mebibyte = 1 << 20, Limit = 16 * Mebibyte;

    private readonly MemoryAccount _account = new(static () => Limit) { WaitTimeout = TimeSpan.Zero };

    /// <summary>The model learns of a grant only as a request does. Requests grow while they hold memory, and some work ahead.</summary>
    [Fact]
    public void Any_requests_stay_within_the_limit_and_all_get_their_turn()
    {
        for (var seed = 0; seed < 200; seed++)
        {
            var random = new Random(seed);
            var tenants = random.Next(1, 12);
            Dictionary<MemoryAccount.Allotment, long> sizes = [];
            List<MemoryAccount.Allotment> running = [], waiting = [], ahead = [];
            for (var step = 0; step < 300 || running.Count > 0; step++)
            {
                var bytes = random.NextInt64(1, 1L << random.Next(12, 27));
                var some = running.Count == 0 ? null : running[random.Next(running.Count)];
                var fresh = _account.Begin($"t{random.Next(tenants)}");
                switch (step < 300 ? random.Next(8) : 0)
                {
                    case 0 or 1 when some is not null:
                        End(some);
                        break;
                    case 2 when some is not null:
                        Grow(some, sizes[some] + bytes);
                        break;
                    case 3 when some is not null:
                        some.Shrink(sizes[some] /= 2);
                        break;
                    case 4 when waiting.Count > 0:
                        End(waiting[random.Next(waiting.Count)]);
                        break;
                    case 5 when fresh.TryGrowAhead(bytes):
                        sizes[fresh] = bytes;
                        ahead.Add(fresh);
                        break;
                    default:
                        Grow(fresh, bytes);
                        break;
                }

                Assert.True(sizes.Values.Sum() == _account.Used, $"seed {seed}: the sum is wrong");
                Assert.True(_account.Used - sizes.Values.DefaultIfEmpty().Max() <= Limit, $"seed {seed}: the limit is exceeded");
                Assert.True(waiting.Count == 0 || running.Count > 0, $"seed {seed}: all requests wait");
            }

            ahead.ForEach(End);
            Assert.Equal(0, _account.Used);

            void Grow(MemoryAccount.Allotment request, long bytes)
            {
                running.Remove(request);
                waiting.Add(request);
                if (request.GrowOrWait(bytes, OnGranted))
                    OnGranted();

                void OnGranted()
                {
                    Assert.True(waiting.Remove(request), $"seed {seed}: a grant without a wait");
                    running.Add(request);
                    sizes[request] = bytes;
                }
            }

            void End(MemoryAccount.Allotment request)
            {
                running.Remove(request);
                waiting.Remove(request);
                sizes.Remove(request);
                request.Dispose();
            }
        }
    }

    [Fact]
    public void Tenants_take_turns_and_each_keeps_its_order()
    {
        var order = new List<string>();
        using var first = _account.Begin("a");
        Assert.True(first.TryGrow(2 * Limit));
        foreach (var name in "a1 a2 a3 b1 b2 c1".Split(' '))
        {
            var request = _account.Begin(name[..1]);
            request.GrowOrWait(2 * Limit, () =>
            {
                order.Add(name);
                request.Dispose();
            });
        }

        first.Shrink(0);
        Assert.Equal("b1 c1 a1 b2 a2 a3", string.Join(' ', order));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(7)]
    [InlineData(100)]
    public void A_stalled_tenant_leaves_room_for_others_and_for_its_own_short_requests(int mebibytes)
    {
        for (var i = 0; i < 100; i++)
            _account.Begin("stalled").GrowOrWait(mebibytes * Mebibyte, static () => { });
        Assert.True(_account.Begin("stalled").TryGrow(10_000));
        Assert.True(_account.Begin("other").TryGrow(Limit / 4));
    }

    [Fact]
    public async Task A_request_that_gives_up_gets_nothing_later()
    {
        using var first = _account.Begin("a");
        using var second = _account.Begin("a");
        Assert.True(await first.TryResizeAsync(Limit, default));
        Assert.False(await second.TryResizeAsync(Limit, default));
        first.Dispose();
        Assert.False(first.TryGrow(1));
        Assert.Equal(0, _account.Used);
    }

    [Fact]
    public void Long_requests_leave_the_input_one_at_a_time()
    {
        var memory = new MemoryBudget(static () => 100 * Mebibyte, shards: 1).Requests;
        Assert.True(memory.CanLeaveInput("a", 50 * Mebibyte));
        memory.Add("a", 50 * Mebibyte);
        Assert.False(memory.CanLeaveInput("a", Mebibyte));
        Assert.False(memory.CanLeaveInput("b", 50 * Mebibyte));
        Assert.True(memory.CanLeaveInput("b", Mebibyte));
    }

    [Fact]
    public void The_accounts_follow_the_budget_and_its_data()
    {
        var budget = new MemoryBudget(static () => 100 * Mebibyte, shards: 1);
        Assert.Equal(20 * Mebibyte, budget.Requests.Input.Limit);
        budget.Add(MemoryPart.Indexes, 50 * Mebibyte);
        Assert.Equal(10 * Mebibyte, budget.Requests.Replies.Limit);
    }
}
