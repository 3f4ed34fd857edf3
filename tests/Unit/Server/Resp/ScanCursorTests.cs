using System.Globalization;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Execution;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

public sealed class ScanCursorTests : IDisposable
{
    private const string Unknown = "-ERR the cursor is unknown to this node; begin again with cursor 0\r\n";

    private readonly RespFixture _fixture = new();

    public void Dispose() => _fixture.Dispose();

    /// <summary>JavaScript rounds numbers above 2^53, and Lua formats numbers with 14 digits.</summary>
    [Fact]
    public void Cursors_are_small_positive_numbers()
    {
        for (var i = 0; i < 1_000; i++)
            Assert.InRange(ScanCursors.CreateFirst(), 1UL, 100_000_000_000_000 - (1UL << 44));
        var client = Fill(30);
        var cursor = NextOf(client.Do("SCAN", "0"));
        Assert.Equal(cursor, ((long)double.Parse(cursor, CultureInfo.InvariantCulture)).ToString(CultureInfo.InvariantCulture));
        Assert.Equal(long.Parse(cursor, CultureInfo.InvariantCulture) + 1,
            long.Parse(NextOf(client.Do("SCAN", cursor)), CultureInfo.InvariantCulture));
    }

    /// <summary>A client whose connection broke before the reply requests the page again.</summary>
    [Fact]
    public void A_page_can_be_repeated_also_after_its_next_cursor_is_used()
    {
        var client = Fill(40);
        var first = NextOf(client.Do("SCAN", "0"));
        var page = client.Do("SCAN", first);
        Assert.Equal(page.Split("\r\n")[3..], client.Do("SCAN", first).Split("\r\n")[3..]);
        client.Do("SCAN", NextOf(page));
        Assert.Equal(page, client.Do("SCAN", first));
        Assert.StartsWith("*2\r\n", client.Do("SCAN", NextOf(page)), StringComparison.Ordinal);
    }

    /// <summary>The table has room for 4,096 cursors.</summary>
    [Fact]
    public void A_slow_scan_survives_a_fast_one_with_many_pages()
    {
        var client = Fill(5_000);
        var slow = NextOf(client.Do("SCAN", "0"));
        // The fast scan passes the position of the slow one, so they share that cursor.
        for (var quick = NextOf(client.Do("SCAN", "0", "COUNT", "1")); quick != "0";)
            quick = NextOf(client.Do("SCAN", quick, "COUNT", "1"));
        Assert.StartsWith("*2\r\n", client.Do("SCAN", slow), StringComparison.Ordinal);
    }

    [Fact]
    public void A_scan_survives_clients_that_read_only_a_first_page()
    {
        var client = Fill(40);
        var export = NextOf(client.Do("SCAN", "0", "COUNT", "20"));
        Assert.Single(Enumerable.Range(0, 4_200).Select(_ => NextOf(client.Do("SCAN", "0"))).Distinct());
        Assert.Contains("k0020", client.Do("SCAN", export), StringComparison.Ordinal);
    }

    [Fact]
    public void An_unknown_cursor_is_refused()
    {
        var client = Fill(30);
        client.Do("SCAN", "0");
        using var other = new RespFixture();
        foreach (var cursor in new[] { "1", "12345", "18446744073709551615", NextOf(Fill(30, other).Do("SCAN", "0")) })
            Assert.Equal(Unknown, client.Do("SCAN", cursor));
    }

    /// <summary>Such a cursor has only the number of its partition, which does not tell where the halves are.</summary>
    [Fact]
    public void A_cursor_from_version_0_3_is_refused_only_if_its_partition_was_split()
    {
        var client = Fill(30);
        Assert.Equal(Unknown, client.Do("SCAN",
            $"{_fixture.Server.Context.Cursors.Add(new ScanPlace("default:0", 0, 99, 0, "k0005"u8.ToArray()))}"));
        Assert.StartsWith("*2\r\n",
            client.Do("SCAN", $"{_fixture.Server.Context.Cursors.Add(new ScanPlace("default:0", 0, 0, 0, "k0005"u8.ToArray()))}"),
            StringComparison.Ordinal);
    }

    /// <summary>Each letter is a page on another connection, whose routes are from before (o) or after (n) the division.</summary>
    [Theory]
    [InlineData("nooo")]
    [InlineData("nnon")]
    [InlineData("nnno")]
    public async Task A_scan_that_began_after_a_division_continues_on_connections_with_any_routes(string routes)
    {
        var token = await _fixture.CreateTenantAsync("orders", new TenantSettings { Partitions = 4 });
        // In the fixture, the keys of the default tenant are also the catalogue.
        var (catalogue, writer) = (_fixture.Connect(), _fixture.Connect());
        await writer.DoAsync("AUTH", "orders", token);
        string[] keys = [.. Enumerable.Range(0, 40).Select(i => $"k{i:d2}")];
        foreach (var key in keys)
            await writer.DoAsync("SET", key, "v");
        var record = TenantRecord.Read(Encoding.Latin1.GetBytes(catalogue.Do("GET", "tenant/orders").Split("\r\n")[1]));
        var parts = record.Partitions;
        var before = record with { InitialPartitionCount = 3, Partitions = [parts[0] with { Number = 999 }, parts[2], parts[3]] };
        var after = before with { Partitions = [parts[0] with { Divisions = 1 }, parts[1] with { Divisions = 1 }, parts[2], parts[3]] };
        // The router takes a record only if it has other partitions, and the real one has the same as the record after the split.
        catalogue.Do("SET", "tenant/orders", Encoding.Latin1.GetString(before.Write()));
        Assert.Equal("+OK\r\n", await _fixture.Connect().DoAsync("AUTH", "orders", token));

        var (found, cursor) = (new List<string>(), "0");
        foreach (var age in routes)
        {
            var client = _fixture.Connect();
            catalogue.Do("SET", "tenant/orders", Encoding.Latin1.GetString((age == 'o' ? before : after).Write()));
            Assert.Equal("+OK\r\n", await client.DoAsync("AUTH", "orders", token));
            catalogue.Do("SET", "tenant/orders", Encoding.Latin1.GetString(after.Write()));
            var page = (await client.DoAsync("SCAN", cursor, "COUNT", "100")).Split("\r\n");
            Assert.Equal("*2", page[0]);
            found.AddRange(page.Where(line => line.StartsWith('k')));
            cursor = page[2];
        }

        Assert.Equal("0", cursor);
        Assert.Equal(keys, found.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void Cursors_have_limits_for_number_and_bytes()
    {
        var few = new ScanCursors(7, maxCursors: 3);
        var (first, second) = (few.Add(Place("a")), few.Add(Place("b")));
        few.Add(Place("c"));
        few.Add(Place("d"));
        Assert.Null(few.FindPlace("t:1", 0, first));
        Assert.Equal("b"u8.ToArray(), few.FindPlace("t:1", 0, second)!.Key);

        var small = new ScanCursors(7, maxBytes: 100);
        var big = small.Add(Place(new string('x', 60)));
        small.Add(Place(new string('y', 60)));
        Assert.Null(small.FindPlace("t:1", 0, big));

        static ScanPlace Place(string key) => new("t:1", 0, 1, 0, Encoding.ASCII.GetBytes(key));
    }

    /// <summary>
    /// A connection pool may use another connection for each page, which may not have used the database before.
    /// </summary>
    [Fact]
    public async Task Another_connection_can_continue_a_scan_in_the_same_database()
    {
        var clients = new[] { _fixture.Connect(), _fixture.Connect(), _fixture.Connect() };
        foreach (var client in clients.Take(2))
            await client.DoAsync("SELECT", "1");
        for (var i = 0; i < 25; i++)
            await clients[0].DoAsync("SET", $"k{i:d2}", "v");
        var cursor = NextOf(await clients[0].DoAsync("SCAN", "0"));
        Assert.Contains("\r\nk10\r\n", await clients[1].DoAsync("SCAN", cursor), StringComparison.Ordinal);
        Assert.Equal(Unknown, await clients[2].DoAsync("SCAN", cursor));
    }

    private RespFixture.Client Fill(int keys, RespFixture? fixture = null)
    {
        var client = (fixture ?? _fixture).Connect();
        for (var i = 0; i < keys; i++)
            client.Do("SET", $"k{i:d4}", "v");
        return client;
    }

    private static string NextOf(string reply) => reply.Split("\r\n")[2];
}
