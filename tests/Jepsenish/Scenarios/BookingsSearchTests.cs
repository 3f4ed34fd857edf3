using System.Net;
using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Data.Sqlite;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>The subscription of <c>samples/Bookings</c> in three processes, with its real receiver.</summary>
/// <remarks>A resend hides a lost change. So one customer is never rolled back, and the callers soon leave each member alone.</remarks>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Soak)]
[SupportedOSPlatform("linux")]
public sealed class BookingsSearchTests(ITestOutputHelper output) : IDisposable
{
    /// <summary>The customers: rolled back during the outage, rolled back after it, and never rolled back.</summary>
    private const string Early = "early", Late = "late", Steady = "steady";

    /// <summary>Members of each customer before the load. A resend of so many has several batches.</summary>
    private const int Founders = 1200;

    private static readonly string[] Customers = [Early, Late, Steady];
    private static readonly int[] Instances = [.. Enumerable.Range(0, BookingsCluster.Size)];
    private static readonly TimeSpan Outage = TimeSpan.FromMinutes(2), CallPause = TimeSpan.FromMilliseconds(200);

    private readonly BookingsCluster _cluster = new(hasArchive: true);
    private readonly int[] _rounds = new int[Customers.Length];
    private readonly long _start = RealTime.Now;
    private volatile bool _isOver;

    private TimeSpan Elapsed => TimeSpan.FromTicks((RealTime.Now - _start) / TimeSpan.NanosecondsPerTick);

    [Fact]
    public async Task The_search_index_ends_equal_to_the_members_after_kills_an_outage_of_minutes_and_rollbacks()
    {
        foreach (var customer in Customers)
            await FoundAsync(customer);
        await Task.WhenAll([CauseFaultsAsync(), .. Enumerable.Range(0, Customers.Length).Select(CallAsync)]);
        Note($"the callers have ended after {string.Join(", ", _rounds)} rounds");

        foreach (var customer in Customers)
            await AssertIndexEqualsRecordsAsync(customer);
        Assert.Empty(ReadRows(customer: null));
        await AssertSearchAsync(Early, "Right", "changed", "deleted");
        await AssertSearchAsync(Early, "Wrong");
        await AssertSearchAsync(Late, "Right", "changed", "deleted");
        await AssertSearchAsync(Late, "Wrong");
        await AssertSearchAsync(Steady, "Right");
        await AssertSearchAsync(Steady, "Wrong", "added", "changed");
        await AwaitHealthyAsync();

        // The backup of the step "save the present data" has undelivered changes.
        await OperateAsync("restore", $"before-{Early}", "--tenant", Early, "--replace", "--endpoint", _cluster.EndpointOf(0));
        await AssertIndexEqualsRecordsAsync(Early);
        await AssertSearchAsync(Early, "Wrong", "added", "changed");
        await AwaitHealthyAsync();
    }

    public void Dispose() => _cluster.Dispose();

    private static JsonTypeInfo<Member> MemberType => JsonSerializerOptions.Web.GetTypeInfo<Member>();

    private static Member Named(string id, string name) => new(name, $"{id}@example.com", [$"team{name.Length}"]);

    private RecordSet<Member> MembersOf(string customer) => _cluster.Client.Tenants.Open(customer).Records("member/", MemberType);

    private void Note(string what) => output.WriteLine($"{Elapsed.TotalSeconds,4:F0} s: {what}");

    private async Task FoundAsync(string customer)
    {
        Assert.Equal(HttpStatusCode.NoContent, (await _cluster.SendAsync(HttpMethod.Put, customer)).Status);
        await PutAsync(customer, "changed", "Right");
        await PutAsync(customer, "deleted", "Right");
        var members = MembersOf(customer);
        foreach (var ids in Enumerable.Range(0, Founders).Select(i => $"f{i}").Chunk(100))
        {
            await _cluster.Client.Tenants.Open(customer).TransactAsync(async tx =>
            {
                foreach (var id in ids)
                    await members.In(tx).PutAsync(id, Named(id, "Founder"));
            });
        }
    }

    /// <summary>Each round creates a member, and changes or deletes a recent one and a founder.</summary>
    private async Task CallAsync(int caller)
    {
        for (var (customer, random) = (Customers[caller], new Random(caller)); !_isOver; await RealTime.Pass(CallPause))
        {
            var round = _rounds[caller];
            await PutAsync(customer, $"m{round}", "New");
            foreach (var id in new[] { $"m{Math.Max(round - random.Next(3), 0)}", $"f{round % Founders}" })
                await (random.Next(3) == 0 ? DeleteAsync(customer, id) : PutAsync(customer, id, $"Round {round}"));
            Interlocked.Increment(ref _rounds[caller]);
        }
    }

    private async Task CauseFaultsAsync()
    {
        try
        {
            await AwaitRoundsAsync();
            var restorePoint = await AwaitRestorePointAsync();
            foreach (var customer in Customers)
                await MakeMistakesAsync(customer);
            foreach (var instance in Instances)
                await KillAsync(instance);
            await AwaitHealthyAsync();

            await LockSearchAsync(async () =>
            {
                await AwaitDegradedAsync();
                await KillAsync(0);
                Assert.True(await MembersOf(Early).ListSubscriptionsAsync() is [{ Backlog: > 0 }], "no change waits");
                await RollBackAsync(Early, restorePoint);
                await KillAsync(Instances);
            });

            // The kill meets the delivery of the backlog, and the next one the resend.
            await KillAsync(1);
            await AssertSearchFollowsAsync(Late);
            await RollBackAsync(Late, restorePoint);
            await KillAsync(Instances);
        }
        finally
        {
            _isOver = true;
        }
    }

    /// <summary>Returns the time of a restore point that has all founders.</summary>
    private async Task<string> AwaitRestorePointAsync()
    {
        IReadOnlyList<string> lines = [];
        await _cluster.UntilAsync("the archive has the callers' first members", async () =>
        {
            (var exitCode, lines) = await _cluster.OperateAsync("export", "--tenant", Early, "--backup", "backups", "--prefix", "member/m");
            return exitCode == 0 && lines.Any(line => line.Contains("member/m", StringComparison.Ordinal) && line.Contains("example"));
        });
        await OperateAsync("backup", "verify", "backups");
        return JsonElement.Parse(lines.First(line => line.StartsWith('{'))).GetProperty("time").GetString()!;
    }

    /// <summary>Makes three changes that the callers leave alone, and waits until the receiver has them. A rollback must undo them there.</summary>
    private async Task MakeMistakesAsync(string customer)
    {
        await PutAsync(customer, "added", "Wrong");
        await PutAsync(customer, "changed", "Wrong");
        await DeleteAsync(customer, "deleted");
        await _cluster.UntilAsync($"the search has the mistakes of {customer}", async () =>
            await SearchAsync(customer, "Wrong") is ["added", "changed"] && await SearchAsync(customer, "Right") is []);
    }

    /// <summary>Holds the write lock of the SQLite file during the faults, and for at least <see cref="Outage"/>.</summary>
    private async Task LockSearchAsync(Func<Task> faults)
    {
        using var db = OpenSearch();
        using var writeLock = db.BeginTransaction();
        var (end, rows) = (Elapsed + Outage, ReadRows(Steady));
        Note("the outage begins");
        await faults();
        do
            await AwaitDegradedAsync();
        while (!await RealTime.Until(() => Task.FromResult(Elapsed > end), TimeSpan.FromSeconds(10)));
        await AwaitDegradedAsync();

        Assert.Equal(rows, ReadRows(Steady));
        var waiting = Assert.Single(await MembersOf(Steady).ListSubscriptionsAsync());
        Note($"the outage ends with a backlog of {waiting.Backlog} and a lag of {waiting.Lag.TotalSeconds:F0} s");
        Assert.NotEqual(0, waiting.Backlog);
    }

    /// <summary>The commands of docs/guide/6-backups.md.</summary>
    private async Task RollBackAsync(string customer, string restorePoint)
    {
        await _cluster.UntilAsync("all nodes are ready", async () => (await ReadHealthAsync("node")).All(status => status == "Healthy"));
        await OperateAsync("backup", $"before-{customer}", "--tenant", customer, "--endpoint", _cluster.EndpointOf(1));
        await OperateAsync("restore", "backups", "--tenant", customer, "--at", restorePoint, "--replace", "--endpoint", _cluster.EndpointOf(2));
    }

    private async Task OperateAsync(params string[] arguments)
    {
        var result = await _cluster.OperateAsync(arguments);
        Note($"raftkv {string.Join(' ', arguments)}");
        Assert.True(result.ExitCode == 0, result.Tail);
    }

    private async Task KillAsync(params int[] instances)
    {
        await _cluster.KillAndStartAsync(instances);
        Note($"killed {string.Join(", ", instances)}");
        await _cluster.UntilAsync("all nodes are ready", async () => (await ReadHealthAsync("node")).All(status => status == "Healthy"));
        await AwaitRoundsAsync();
    }

    private Task AwaitRoundsAsync()
    {
        int[] goals = [.. _rounds.Select(round => round + 5)];
        return _cluster.UntilAsync("the callers have written", () => Task.FromResult(_rounds.Zip(goals).All(pair => pair.First >= pair.Second)));
    }

    /// <summary>The answer has only the status. ASP.NET Core logs the reason.</summary>
    private Task AwaitDegradedAsync()
    {
        var known = CountReasons();
        return _cluster.UntilAsync("the subscription degrades the health check", async () =>
            (await ReadHealthAsync("services")).Contains("Degraded") && CountReasons() > known);

        int CountReasons() => _cluster.Lines.Count(line => line.Contains("raftkv-services with status Degraded", StringComparison.Ordinal)
            && line.Contains("subscription search: tenant", StringComparison.Ordinal));
    }

    private async Task AwaitHealthyAsync()
    {
        await _cluster.UntilAsync("all instances are healthy", async () =>
            (await ReadHealthAsync("node")).Concat(await ReadHealthAsync("services")).All(status => status == "Healthy"));
        Note("all instances are healthy");
    }

    /// <summary>Returns the status of each instance; null if it does not answer.</summary>
    private Task<string?[]> ReadHealthAsync(string check) => Task.WhenAll(Instances.Select(async instance =>
        (await _cluster.TrySendAsync(instance, HttpMethod.Get, $"health/{check}", account: null))?.Body));

    private async Task AssertSearchFollowsAsync(string customer)
    {
        await PutAsync(customer, "probe", "Probe");
        await _cluster.UntilAsync($"the search follows {customer} again", async () => await SearchAsync(customer, "Probe") is ["probe"]);
    }

    /// <summary>Compares as soon as the subscription says that it has delivered everything.</summary>
    private async Task AssertIndexEqualsRecordsAsync(string customer)
    {
        List<string> records = [], rows = [];
        await _cluster.UntilAsync($"the subscription of {customer} is idle", async () =>
        {
            records = await ReadRecordsAsync(customer);
            if (await MembersOf(customer).ListSubscriptionsAsync() is not [{ Backlog: 0, IsResending: false }])
                return false;
            rows = ReadRows(customer);
            // The first copy of a repeated request can take effect late.
            return records.SequenceEqual(await ReadRecordsAsync(customer));
        });
        Note($"{customer} has {records.Count} members and {rows.Count} rows");
        var (missing, wrong) = (string.Join("; ", records.Except(rows)), string.Join("; ", rows.Except(records)));
        Assert.True(records.SequenceEqual(rows), $"{customer} lacks the rows [{missing}], and has the wrong ones [{wrong}]");
    }

    private async Task<List<string>> ReadRecordsAsync(string customer) =>
    [
        .. (await _cluster.Client.Tenants.Open(customer).ScanAsync("member/").ToListAsync())
            .Select(key => (Id: key.Name["member/".Length..], Member: JsonSerializer.Deserialize(key.Entry.Text, MemberType)!))
            .Select(m => $"{m.Id}: {m.Member.Name} {m.Member.Email} {string.Join(' ', m.Member.Teams)}").Order(StringComparer.Ordinal),
    ];

    /// <param name="customer">Null selects the texts that belong to no member.</param>
    private List<string> ReadRows(string? customer)
    {
        using var db = OpenSearch();
        using var select = db.CreateCommand();
        select.CommandText = "SELECT id, text FROM member FULL JOIN words ON row = words.rowid WHERE customer IS $customer";
        select.Parameters.AddWithValue("$customer", customer ?? (object)DBNull.Value);
        using var reader = select.ExecuteReader();
        var rows = new List<string>();
        while (reader.Read())
            rows.Add($"{reader[0]}: {reader[1]}");
        return [.. rows.Order(StringComparer.Ordinal)];
    }

    private SqliteConnection OpenSearch()
    {
        var db = new SqliteConnection(new SqliteConnectionStringBuilder
        {
            DataSource = _cluster.SearchFile, Mode = SqliteOpenMode.ReadWrite, Pooling = false,
            DefaultTimeout = (int)BookingsCluster.Patience.TotalSeconds,
        }.ConnectionString);
        db.Open();
        return db;
    }

    private async Task AssertSearchAsync(string customer, string words, params string[] ids) => Assert.Equal(ids, await SearchAsync(customer, words));

    private async Task<string[]> SearchAsync(string customer, string words)
    {
        var answer = await _cluster.SendAsync(HttpMethod.Get, $"{customer}/search?words={words}");
        Assert.True(answer.Status == HttpStatusCode.OK, $"{answer}");
        var items = JsonElement.Parse(answer.Body).GetProperty("items").EnumerateArray();
        return [.. items.Select(item => item.GetProperty("id").GetString()!).Order(StringComparer.Ordinal)];
    }

    private async Task PutAsync(string customer, string id, string name)
    {
        var answer = await _cluster.SendAsync(HttpMethod.Put, $"{customer}/members/{id}", Named(id, name));
        Assert.True(answer.Status == HttpStatusCode.NoContent, $"{customer}/{id}: {answer}");
    }

    private async Task DeleteAsync(string customer, string id)
    {
        var answer = await _cluster.SendAsync(HttpMethod.Delete, $"{customer}/members/{id}");
        Assert.True(answer.Status is HttpStatusCode.NoContent or HttpStatusCode.NotFound, $"{customer}/{id}: {answer}");
    }

    private sealed record Member(string Name, string Email, string[] Teams);
}
