using System.Collections.Concurrent;
using System.Net;
using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Three processes of <c>samples/Bookings</c>. It is one test because the starts of the processes take most of its time.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public sealed class BookingsTests(ITestOutputHelper output) : IDisposable
{
    private const int Callers = 6, Partitions = 4, Imported = 2000;

    private static readonly DateTimeOffset Noon = new(2100, 1, 1, 12, 0, 0, TimeSpan.Zero);

    private readonly BookingsCluster _cluster = new();
    private readonly ConcurrentDictionary<string, Booking> _acknowledged = [];
    private readonly ConcurrentQueue<string> _uncertain = [];
    private int _requests, _refused;
    private volatile bool _isOver;

    private Tenant Acme => _cluster.Client.Tenants.Open("acme");

    private RecordSet<Booking> Bookings => Acme.Records("booking/", TypeOf<Booking>());

    [Fact]
    public async Task No_booking_overlaps_or_is_lost_and_each_index_equals_its_records_after_kills_a_split_and_a_build()
    {
        await MembersHaveUniqueAddressesAsync();
        await EachInstanceAcceptsTheSameTokenAsync();
        await OnlyItsOwnerReachesACustomerAsync();
        await MissingIndexesAdmitNoDuplicateAsync();
        await OldMembersAreRewrittenAndFoundByTheirDefaultsAsync();
        await BookingsAreCheckedAndRemindedAsync();
        await OnlyMembersWithoutBookingsAreDeletedAsync();
        await ImportAsync();

        await Task.WhenAll([CauseFaultsAsync(), .. Enumerable.Range(0, Callers).Select(CallAsync)]);
        output.WriteLine($"{_requests} requests, {_refused} refused, {_acknowledged.Count - Imported} kept, {_uncertain.Count} uncertain");
        Assert.NotEqual(0, _refused);

        var bookings = await ReadRecordsAsync<Booking>("booking/");
        Assert.Empty(_acknowledged.Select(pair => new Item<Booking>(pair.Key, pair.Value)).Except(bookings));
        Assert.Empty(bookings.Select(b => b.Id).Except(_acknowledged.Keys).Except(_uncertain));
        foreach (var room in bookings.OrderBy(b => b.Value.Start).GroupBy(b => b.Value.Room))
            Assert.DoesNotContain(room.Zip(room.Skip(1)), pair => pair.First.Value.End > pair.Second.Value.Start);
        var reminders = await Acme.Queue("reminders").PeekAsync().Select(message => message.EnqueueId!).ToListAsync();
        Assert.Equal(bookings.Where(b => b.Value.Room != "imported").Select(b => b.Id), reminders.Order(StringComparer.Ordinal));

        await AssertIndexesAsync("booking/", bookings, otherKeys: 0,
            ("room", b => $"{b.Room} {b.End:u}"), ("member", b => $"{b.Member} {b.Start:u}"), ("start", b => $"{b.Start:u}"));
        var members = await ReadRecordsAsync<Member>("member/");
        Assert.Distinct(members.Select(m => m.Value.Email));
        await _cluster.UntilAsync("the search has all changes", async () =>
            await Acme.Records("member/", TypeOf<Member>()).ListSubscriptionsAsync() is [{ Backlog: 0, IsResending: false }]);
        Assert.Equal(
            members.Select(m => new Item<string>(m.Id, $"{m.Value.Name} {m.Value.Email}")),
            (await ReadPagesAsync<string>("acme/search", "?words=example")).OrderBy(m => m.Id, StringComparer.Ordinal));
        // The rewrite and the empty index of teams have one key each, and the subscription has two.
        await AssertIndexesAsync("member/", members, otherKeys: 4, ("email", m => m.Email));

        Assert.Equal(members, await ReadPagesAsync<Member>("acme/members"));
        Assert.Equal(
            bookings.Where(b => b.Value.Member == "m0").OrderBy(b => b.Value.Start).Reverse(),
            await ReadPagesAsync<Booking>("acme/members/m0/bookings"));
    }

    public void Dispose() => _cluster.Dispose();

    private static JsonTypeInfo<T> TypeOf<T>() => JsonSerializerOptions.Web.GetTypeInfo<T>();

    private static T Parse<T>(string json) => JsonSerializer.Deserialize(json, TypeOf<T>())!;

    private static Booking At(string room, string member, int from, int to) => new(room, member, Noon.AddHours(from), Noon.AddHours(to));

    private async Task MembersHaveUniqueAddressesAsync()
    {
        var ada = new Member("Ada", "ada@example.com");
        await PutAsync("tour/members/ada", ada, HttpStatusCode.NotFound);
        foreach (var customer in new[] { "tour", "acme", "tour" })
        {
            await PutAsync(customer, null);
            await PutAsync($"{customer}/members/ada", ada);
        }

        await PutAsync("no!name", null, HttpStatusCode.BadRequest);
        await PutAsync("default", null, HttpStatusCode.BadRequest);
        await PutAsync("tour/members/bob", new Member("Bob", "ADA@example.com"), HttpStatusCode.Conflict);
        foreach (var bad in new object[] { "text", new { Name = "Bob" }, new Member("Bob", "bob"), new Member("", "bob@example.com") })
            await PutAsync("tour/members/bob", bad, HttpStatusCode.BadRequest);
        Assert.Equal(new("ada", ada), Parse<Item<Member>>(await GetAsync("tour/emails/Ada@Example.com")));
        await GetAsync("tour/emails/bob@example.com", HttpStatusCode.NotFound);
        await GetAsync("tour/members?after=nonsense", HttpStatusCode.BadRequest);
    }

    private async Task EachInstanceAcceptsTheSameTokenAsync()
    {
        foreach (var i in Enumerable.Range(0, BookingsCluster.Size))
            await _cluster.UntilAsync($"instance {i} accepts the token", async () =>
                await _cluster.TrySendAsync(i, HttpMethod.Get, "tour/members") is { Status: HttpStatusCode.OK });
    }

    private async Task OnlyItsOwnerReachesACustomerAsync()
    {
        const string Eve = "eve@example.com";
        await _cluster.Client.Tenants.CreateAsync("copy");
        (HttpMethod Method, string Path, string? Account, HttpStatusCode Status)[] requests =
        [
            (HttpMethod.Get, "tour/members", null, HttpStatusCode.Unauthorized), (HttpMethod.Put, "own", null, HttpStatusCode.Unauthorized),
            (HttpMethod.Put, "tour", Eve, HttpStatusCode.Conflict), (HttpMethod.Get, "tour/members", Eve, HttpStatusCode.NotFound),
            (HttpMethod.Put, "copy", Eve, HttpStatusCode.Conflict), (HttpMethod.Get, "copy/members", Eve, HttpStatusCode.NotFound),
            (HttpMethod.Put, "own", Eve, HttpStatusCode.NoContent), (HttpMethod.Get, "own/members", Eve, HttpStatusCode.OK),
        ];
        foreach (var request in requests)
            Assert.Equal(request, request with { Status = (await _cluster.SendAsync(request.Method, request.Path, null, request.Account)).Status });
        await GetAsync("own/members", HttpStatusCode.NotFound);
    }

    /// <summary>Starts from what a kill leaves between the creation of a tenant and that of its indexes.</summary>
    private async Task MissingIndexesAdmitNoDuplicateAsync()
    {
        // The account keeps the name.
        await PutAsync("bare", null);
        await _cluster.Client.Tenants.DropAsync("bare");
        await _cluster.Client.Tenants.CreateAsync("bare");
        await PutAsync("bare/members/ada", new Member("Ada", "ada@example.com"));
        await PutAsync("bare/members/bob", new Member("Bob", "ada@example.com"), HttpStatusCode.Conflict);
        await PutAsync("bare/bookings/1", At("blue", "ada", 0, 1));
    }

    /// <summary>With Native AOT, this also shows that lambdas, lists and defaults need no generated code.</summary>
    private async Task OldMembersAreRewrittenAndFoundByTheirDefaultsAsync()
    {
        await PutAsync("old", null);
        var old = _cluster.Client.Tenants.Open("old");
        await PutAsync("old/members/bob", new { Name = "Bob", Email = "bob@example.com", Teams = new[] { "red" }, Role = "Guest" });
        await old.Records("member/", TypeOf<JsonElement>())
            .PutAsync("ada", JsonElement.Parse("""{"name":" Ada","email":"ada@example.com","teams":["red","blue"]}"""));
        Assert.Equal(" Ada", Assert.Single(await ReadPagesAsync<Member>("old/teams/red")).Value.Name);
        Assert.Equal("1", await GetAsync("old/teams/red/size"));
        Assert.Contains("\"omitted\":\"Regular\"", (await old.GetAsync("~indexes/member/"))?.Text, StringComparison.Ordinal);
        await old.DeleteRangeAsync(KeyRange.Prefix("~"));
        await _cluster.UntilAsync("the name is trimmed", async () => await ReadPagesAsync<Member>("old/teams/blue") is [{ Value.Name: "Ada" }]);
    }

    private async Task BookingsAreCheckedAndRemindedAsync()
    {
        await PutAsync("tour/bookings/1", At("blue", "ada", 0, 8));
        await PutAsync("tour/bookings/1", At("blue", "ada", 0, 8));
        await PutAsync("tour/bookings/1", At("red", "ada", 0, 8), HttpStatusCode.Conflict);
        foreach (var (from, to) in new[] { (-1, 1), (3, 4), (7, 9) })
            await PutAsync("tour/bookings/2", At("blue", "ada", from, to), HttpStatusCode.Conflict);
        foreach (var bad in new[] { At("", "ada", 0, 1), At("red", "bob", 0, 1), At("red", "ada", 1, 1), At("red", "ada", 0, 9) })
            await PutAsync("tour/bookings/2", bad, HttpStatusCode.BadRequest);
        foreach (var start in new[] { DateTimeOffset.MinValue, DateTimeOffset.MaxValue.AddHours(-1) })
            await PutAsync("tour/bookings/2", new Booking("red", "ada", start, start.AddHours(1)), HttpStatusCode.BadRequest);
        await PutAsync("tour/bookings/2", At("blue", "ada", -1, 0));
        await PutAsync("tour/bookings/3", At("blue", "ada", 8, 9));
        Assert.Equal(HttpStatusCode.NotFound, (await _cluster.SendAsync(HttpMethod.Delete, "acme/bookings/1")).Status);
        await GetAsync("tour/members/ada/bookings?after=nonsense", HttpStatusCode.BadRequest);

        await PutAsync("tour/bookings/4", new Booking("green", "ada", Noon.AddYears(-100), Noon.AddYears(-100).AddHours(1)));
        await _cluster.UntilAsync("the reminder is sent", () =>
            Task.FromResult(_cluster.Lines.Any(line => line.Contains("Mail to ada@example.com: the room green", StringComparison.Ordinal))));
    }

    private async Task OnlyMembersWithoutBookingsAreDeletedAsync()
    {
        var refusal = await ExpectAsync(HttpMethod.Delete, "tour/members/ada", null, HttpStatusCode.Conflict);
        Assert.Contains("bookings: 4", refusal, StringComparison.Ordinal);
        var answer = await _cluster.SendAsync(HttpMethod.Delete, "old/members/bob");
        Assert.True(answer is { Status: HttpStatusCode.NoContent } or { Status: HttpStatusCode.NotFound, IsRepeated: true }, $"{answer}");
        await ExpectAsync(HttpMethod.Delete, "old/members/bob", null, HttpStatusCode.NotFound);
        await GetAsync("old/emails/bob@example.com", HttpStatusCode.NotFound);
    }

    /// <summary>Stores enough bookings for a build of many steps. Their ids lie between those of the callers.</summary>
    private async Task ImportAsync()
    {
        for (var i = 0; i < Callers; i++)
            await PutAsync($"acme/members/m{i}", new Member("Member", $"{i}@example.com"));
        foreach (var chunk in Enumerable.Range(0, Imported).Chunk(100))
        {
            await Acme.TransactAsync(async tx =>
            {
                foreach (var i in chunk)
                    await Bookings.In(tx).PutAsync($"{i}i", _acknowledged[$"{i}i"] = At("imported", "m0", i, i + 1));
            });
        }

        await Assert.ThrowsAsync<WrongValueException>(async () => await Acme.DeleteAsync("booking/0i"));
    }

    /// <summary>Competes with the other callers for a few hours of two rooms and for a few addresses, and cancels some bookings.</summary>
    private async Task CallAsync(int caller)
    {
        for (var random = new Random(caller); !_isOver; await RealTime.Pass(TimeSpan.FromMilliseconds(20)))
        {
            var number = Interlocked.Increment(ref _requests);
            var (id, from) = ($"{number}", (number / Callers * 4) + random.Next(3));
            var wanted = At($"room{random.Next(2)}", $"m{caller}", from, from + 1 + random.Next(3));
            var answer = await _cluster.SendAsync(HttpMethod.Put, $"acme/bookings/{id}", wanted);
            Assert.True(answer.Status is HttpStatusCode.NoContent or HttpStatusCode.Conflict, $"{answer}");
            if (answer.Status == HttpStatusCode.Conflict)
            {
                Interlocked.Increment(ref _refused);
                if (answer.IsRepeated)
                    _uncertain.Enqueue(id);
                var member = new Member("Member", $"{random.Next(Callers + 2)}@example.com");
                answer = await _cluster.SendAsync(HttpMethod.Put, $"acme/members/m{caller}", member);
                Assert.True(answer.Status is HttpStatusCode.NoContent or HttpStatusCode.Conflict, $"{answer}");
            }
            else if (!answer.IsRepeated && random.Next(4) == 0)
            {
                answer = await _cluster.SendAsync(HttpMethod.Delete, $"acme/bookings/{id}");
                Assert.True(answer is { Status: HttpStatusCode.NoContent } or { Status: HttpStatusCode.NotFound, IsRepeated: true }, $"{answer}");
            }
            else
            {
                _acknowledged[id] = wanted;
            }
        }
    }

    private async Task CauseFaultsAsync()
    {
        try
        {
            await AwaitBookingsAsync();
            await KillBuilderAsync();

            // The instances continue the interrupted build. The sample's code does not know the index "start".
            await _cluster.Client.Tenants.AlterAsync("acme", settings => settings with { Partitions = Partitions });
            var builds = Task.WhenAll(GetAsync("acme/members/m0/bookings"), AddStartIndexAsync());
            await _cluster.KillAndStartAsync(1);
            await builds;
            await _cluster.UntilAsync("the split has ended", async () =>
                (await _cluster.Client.Tenants.DescribeAsync("acme")).Groups.Count == Partitions);
            await AwaitBookingsAsync();
            await _cluster.KillAndStartAsync(0, 1, 2);
            await AwaitBookingsAsync();
        }
        finally
        {
            _isOver = true;
        }
    }

    private Task AddStartIndexAsync() => _cluster.UntilAsync("the new index is ready", async () =>
    {
        try
        {
            await Bookings.AddIndexAsync("start", [nameof(Booking.Start)]);
            return true;
        }
        catch (RaftKvException e) when (e is OutcomeUnknownException or UnavailableException)
        {
            return false;
        }
    });

    /// <summary>Drops a declared index, and kills all instances while they build it again.</summary>
    private Task KillBuilderAsync() => _cluster.UntilAsync("a kill has interrupted a build", async () =>
    {
        // The build runs beside the deletion of the old entries, and can end before it.
        var drop = Bookings.DropIndexAsync("member");
        while (!await IsHalfBuiltAsync())
        {
            if (drop.IsCompleted)
                return false;
        }

        await _cluster.KillAndStartAsync(0, 1, 2);
        await GetAsync("acme/members");
        return await drop;
    });

    private async Task<bool> IsHalfBuiltAsync() => (await Bookings.ListIndexesAsync()).Any(index => index is { IsReady: false, IndexedRecords: > 0 });

    private Task AwaitBookingsAsync()
    {
        var goal = _acknowledged.Count + 30;
        return _cluster.UntilAsync("the callers have booked", () => Task.FromResult(_acknowledged.Count >= goal));
    }

    /// <summary>Compares each index with the sorted records. A read skips stale entries, so the stored keys are counted too.</summary>
    private async Task AssertIndexesAsync<T>(
        string prefix, List<Item<T>> records, int otherKeys, params (string Name, Func<T, string> Order)[] indexes)
    {
        foreach (var (name, order) in indexes)
        {
            var found = Acme.Records(prefix, TypeOf<T>()).ScanAsync(name, IndexRange.All).Select(record => new Item<T>(record.Key, record.Value));
            Assert.Equal(records.OrderBy(record => order(record.Value), StringComparer.Ordinal), await found.ToListAsync());
        }

        // Each index has one more key, with the state of its build.
        Assert.Equal((indexes.Length * (records.Count + 1)) + otherKeys, await Acme.ScanAsync($"~index/{prefix}").CountAsync());
    }

    private async Task<List<Item<T>>> ReadRecordsAsync<T>(string prefix) =>
        await Acme.ScanAsync(prefix).Select(key => new Item<T>(key.Name[prefix.Length..], Parse<T>(key.Entry.Text))).ToListAsync();

    private async Task<List<Item<T>>> ReadPagesAsync<T>(string path, string query = "")
    {
        var page = Parse<Page<T>>(await GetAsync(path + query));
        return page.Next is null ? page.Items : [.. page.Items, .. await ReadPagesAsync<T>(path, $"?after={page.Next}")];
    }

    private Task<string> GetAsync(string path, HttpStatusCode status = HttpStatusCode.OK) => ExpectAsync(HttpMethod.Get, path, null, status);

    private Task<string> PutAsync(string path, object? body, HttpStatusCode status = HttpStatusCode.NoContent) =>
        ExpectAsync(HttpMethod.Put, path, body, status);

    private async Task<string> ExpectAsync(HttpMethod method, string path, object? body, HttpStatusCode status)
    {
        var answer = await _cluster.SendAsync(method, path, body);
        Assert.True(answer.Status == status, $"{method} {path} {body}: {answer}, not {status}");
        return answer.Body;
    }

    private sealed record Member(string Name, string Email);

    private sealed record Booking(string Room, string Member, DateTimeOffset Start, DateTimeOffset End);

    private sealed record Item<T>(string Id, T Value);

    private sealed record Page<T>(List<Item<T>> Items, string? Next);
}
