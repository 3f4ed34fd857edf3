using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

public sealed class ClientAdmissionTests
{
    private const string Administrators = ClientAdmission.Administrators;
    private const int Spare = 8, Reserve = Spare / 4;

    [Fact]
    public void Each_decision_follows_from_the_numbers_of_the_owners()
    {
        string[] owners = ["a", "a", "a", "a", "b", "b", "c", Administrators];
        foreach (var seed in CaseCount.Seeds(40))
        {
            var random = new SeededRandom(seed);
            var limit = 1 + random.Below(20);
            var admission = Create(limit);
            // The open connections in the order in which they became strangers, each with its owner.
            var open = new List<(ClientAdmission.Place Place, string? Owner)>();
            for (var step = 0; step < 1_000; step++)
            {
                var (action, at) = (open.Count == 0 ? 0 : random.Below(10), random.Below(Math.Max(open.Count, 1)));
                if (action < 3)
                    Accept();
                else if (action < 8)
                    Enter(at, owners[random.Below(owners.Length)]);
                else
                    Leave(at, shouldClose: action == 8);
                Check(admission.Open == open.Count && open.Count <= limit + Spare && admission.Entered == open.Count(c => c.Owner is not null));
            }

            void Check(bool holds) => Assert.True(holds, $"RAFTKV_SEED={seed}");

            void Accept()
            {
                var oldest = open.Count == limit + Spare ? open.First(c => c.Owner is null).Place : null;
                var closed = new List<ClientAdmission.Place>();
                open.ForEach(c => c.Place.Close = () => closed.Add(c.Place));
                open.Add((admission.Accept(static () => { }), null));
                open.ForEach(static c => c.Place.Close = static () => { });
                Check(closed.SingleOrDefault() == oldest);
                if (oldest is not null)
                    Leave(open.FindIndex(c => c.Place == oldest), shouldClose: true);
            }

            void Enter(int at, string owner)
            {
                var counts = open.Select(c => c.Owner).OfType<string>().CountBy(name => name).ToDictionary();
                var (own, most) = (counts.GetValueOrDefault(owner), counts.Where(c => c.Key != owner).Select(c => c.Value).DefaultIfEmpty().Max());
                var hasRoom = open[at].Owner is not null || counts.Values.Sum() < limit + (owner == Administrators ? Reserve : 0);
                var displaces = !hasRoom && (most > own + 1 || (owner == Administrators && own < Reserve));
                Check(open[at].Place.TryEnter(owner) == (hasRoom || displaces));
                if (hasRoom || displaces)
                    open[at] = (open[at].Place, owner);
                var lost = open.FindAll(c => c.Owner is not null && !c.Place.HasEntered);
                Check(displaces ? lost is [var one] && counts[one.Owner!] == most : lost.Count == 0);
                if (displaces)
                    Leave(open.IndexOf(lost[0]), shouldClose: true);
            }

            void Leave(int at, bool shouldClose)
            {
                var (place, owner) = open[at];
                if (shouldClose)
                    place.Dispose();
                else
                    place.Leave();
                if (shouldClose || owner is not null)
                    open.RemoveAt(at);
                if (!shouldClose && owner is not null)
                    open.Add((place, null));
            }
        }
    }

    [Fact]
    public async Task An_idle_connection_is_closed_before_a_newer_one_that_works_and_the_log_names_its_tenant()
    {
        var log = new LineLogger();
        var admission = new ClientAdmission("test", 3, Spare, log, TimeProvider.System);
        var closed = new TaskCompletionSource<int>();
        foreach (var number in Enumerable.Range(0, 3))
        {
            var place = admission.Accept(() => closed.SetResult(number));
            place.IsIdle = () => number == 1;
            Assert.True(place.TryEnter("shop"));
        }

        Assert.True(admission.Accept(static () => { }).TryEnter("blog"));
        Assert.Equal(1, await closed.Task.WithPatience());
        await log.ExpectAsync("the limit of 3 test connections is reached, and shop has the most");
    }

    [Fact]
    public void A_connection_that_changes_its_tenant_with_each_request_allocates_nothing()
    {
        using var place = Create(1).Accept(static () => { });
        Assert.True(place.TryEnter("a") && place.TryEnter("b"));
        var before = GC.GetAllocatedBytesForCurrentThread();
        var hasPlace = place.TryEnter("a") && place.TryEnter("b") && place.TryEnter("b");
        Assert.Equal((0, true), (GC.GetAllocatedBytesForCurrentThread() - before, hasPlace));
    }

    private static ClientAdmission Create(int limit) => new("test", limit, Spare, NullLogger.Instance, TimeProvider.System);
}
