using System.Buffers;
using System.Buffers.Binary;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Typed values of a tenant, with generated JSON metadata and with a serializer of the application.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed partial class TypedValueTests
{
    [ApiFact]
    public async Task Values_are_stored_as_JSON()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var written = await kv.PutAsync("user:7", new User("Ada", 36), Json.Default.User, new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        var read = await kv.GetAsync("user:7", Json.Default.User);
        Assert.Equal((new User("Ada", 36), written.Revision, true), (read!.Value, read.Revision, read.ExpiresAt is not null));
        Assert.Equal("""{"Name":"Ada","Age":36}""", (await kv.GetAsync("user:7"))?.Text);
        Assert.Null(await kv.GetAsync("user:8", Json.Default.User));
        await kv.PutAsync("user:8", "no JSON", default, CancellationToken.None);
        await Assert.ThrowsAsync<JsonException>(() => kv.GetAsync("user:8", Json.Default.User).AsTask());
    }

    [ApiFact]
    public async Task A_view_has_the_keys_with_its_prefix()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var users = kv.View("user:", Json.Default.User);
        await kv.PutAsync("users", "another key");
        var ada = await users.PutAsync("ada", new User("Ada", 36));
        await users.PutAsync("bob", new User("Bob", 20));
        Assert.True((await users.CompareAndSetAsync("ada", ada.Revision, new User("Ada", 37))).Succeeded);
        Assert.False((await users.CompareAndSetAsync("ada", ada.Revision, new User("Ada", 38))).Succeeded);
        Assert.Equal(37, (await users.GetAsync("ada"))?.Value.Age);
        var found = new List<(string, int)>();
        await foreach (var (key, user) in users.ScanAsync())
            found.Add((key, user.Value.Age));
        Assert.Equal([("ada", 37), ("bob", 20)], found);
        Assert.True(await users.DeleteAsync("ada"));
        Assert.Null(await users.GetAsync("ada"));
        await Assert.ThrowsAsync<ArgumentNullException>(() => users.GetAsync(null!).AsTask());
    }

    /// <summary>A view passes the options on, whatever it does to key and value.</summary>
    [ApiFact]
    public async Task Writes_through_a_view_respect_expiry_condition_and_lock()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var users = kv.View("user:", Json.Default.User);
        var (ada, hour) = (new User("Ada", 36), new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        Assert.NotNull(await ExpiryAsync(users.PutAsync("ada", ada, hour)));
        Assert.NotNull(await ExpiryAsync(users.PutAsync("ada", ada, new WriteOptions { KeepExpiry = true })));
        var last = await users.PutAsync("ada", ada);
        Assert.Null(await ExpiryAsync(new ValueTask<PutResult>(last)));
        Assert.True((await users.CompareAndSetAsync("ada", last.Revision, ada, hour)).Succeeded);
        Assert.NotNull(await ExpiryAsync(default));

        Assert.False((await users.PutAsync("ada", ada, new WriteOptions { Condition = WriteCondition.IfAbsent })).Written);
        Assert.False((await users.PutAsync("bob", ada, new WriteOptions { Condition = WriteCondition.IfPresent })).Written);

        await using var held = await kv.LockAsync("users");
        var late = new LockToken("users", held.FencingToken + 1);
        var revision = (await users.GetAsync("ada"))!.Revision;
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => users.PutAsync("ada", ada, new WriteOptions { Lock = late }).AsTask());
        await Assert.ThrowsAsync<StaleFencingTokenException>(
            () => users.CompareAndSetAsync("ada", revision, ada, new WriteOptions { Lock = late }).AsTask());
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => users.DeleteAsync("ada", new RequestOptions { Lock = late }).AsTask());
        Assert.Equal(revision, (await users.GetAsync("ada"))!.Revision);
        Assert.True((await users.PutAsync("ada", ada, new WriteOptions { Lock = held })).Written);
        Assert.True(await users.DeleteAsync("ada", new RequestOptions { Lock = held }));

        async Task<DateTimeOffset?> ExpiryAsync(ValueTask<PutResult> write)
        {
            await write;
            return (await users.GetAsync("ada"))!.ExpiresAt;
        }
    }

    [ApiFact]
    public async Task An_application_can_bring_its_serializer()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        await kv.PutAsync("n", 258, new BigEndian());
        Assert.Equal(new byte[] { 0, 0, 1, 2 }, (await kv.GetAsync("n"))!.Value.Value.ToArray());
        Assert.Equal(258, (await kv.GetAsync("n", new BigEndian()))?.Value);
    }

    [ApiFact]
    public async Task A_value_that_is_no_JSON_is_named_and_a_scan_can_skip_it()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var users = kv.View("user:", Json.Default.User);
        await users.PutAsync("ada", new User("Ada", 36));
        await kv.PutAsync("user:bob", """{"Age":"old"}""");
        await users.PutAsync("cy", new User("Cy", 20));

        foreach (var read in new Func<Task>[] { () => users.GetAsync("bob").AsTask(), () => users.ScanAsync(default).ToListAsync().AsTask() })
        {
            var error = await Assert.ThrowsAsync<JsonException>(read);
            Assert.StartsWith("The value of key 'user:bob' is no JSON of the type User: ", error.Message, StringComparison.Ordinal);
            Assert.Equal("$.Age", error.Path);
        }

        var skipped = new List<(string, Type)>();
        Assert.Equal(["ada", "cy"], await users.ScanAsync((key, error) => skipped.Add((key, error.GetType()))).Select(u => u.Key).ToListAsync());
        await kv.PutAsync("n:short", "1");
        Assert.Empty(await kv.View("n:", new BigEndian()).ScanAsync((key, error) => skipped.Add((key, error.GetType()))).ToListAsync());
        Assert.Equal([("bob", typeof(JsonException)), ("short", typeof(ArgumentOutOfRangeException))], skipped);
    }

    [ApiFact]
    public async Task Every_typed_write_of_a_key_stores_null()
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var users = kv.View("user:", Json.Default.User);
        await kv.PutAsync("user:1", null!, Json.Default.User);
        await users.PutAsync("2", null!);
        await users.CompareAndSetAsync("3", 0, null!);
        Assert.Equal(["null", "null", "null"], await kv.ScanAsync("user:").Select(e => e.Entry.Text).ToListAsync());
        Assert.Null((await kv.GetAsync("user:1", Json.Default.User))!.Value);
        Assert.Null((await users.GetAsync("2"))!.Value);
        Assert.Equal(3, await users.ScanAsync().CountAsync(u => u.Value.Value is null));

        await kv.PutAsync("age", null, Json.Default.NullableInt32);
        Assert.Null((await kv.GetAsync("age", Json.Default.NullableInt32))!.Value);
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Typed_collections_and_queues_store_null(bool isInTransaction)
    {
        await using var cluster = new TestCluster(1);
        var kv = (await cluster.StartAsync(0)).Api().Tenant;
        var hash = kv.Hash("hash", Json.Default.User);
        var list = kv.List("list", Json.Default.User);
        var stream = kv.Stream("stream", Json.Default.User);
        var queue = kv.Queue("queue", Json.Default.User);
        await (isInTransaction
            ? kv.TransactAsync(tx => WriteAsync(hash.In(tx), list.In(tx), stream.In(tx), queue.In(tx)))
            : WriteAsync(hash, list, stream, queue));

        Assert.Null((await hash.GetAsync("put"))!.Value);
        Assert.Equal(2, await hash.ScanAsync().CountAsync(f => f.Value is null));
        Assert.Null(Assert.Single(await list.ScanAsync().ToListAsync()));
        Assert.Null((await list.RemoveFirstAsync())!.Value);
        Assert.Null(Assert.Single(await stream.ScanAsync().ToListAsync()).Value);
        await using var message = await queue.DequeueAsync();
        Assert.Null(message.Value);

        static async Task WriteAsync(TenantHash<User> hash, TenantList<User> list, TenantStream<User> stream, TenantQueue<User> queue)
        {
            await hash.PutAsync("put", null!);
            await hash.UpdateAsync("updated", _ => null!);
            await list.AddLastAsync(null!);
            await stream.AppendAsync(null!);
            await queue.EnqueueAsync(null!);
        }
    }

    [ApiFact]
    public async Task A_transaction_reads_and_writes_typed_values_and_repeats_after_a_conflict()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var kv = node.Api().Tenant;
        var users = kv.View("user:", Json.Default.User);
        await users.PutAsync("ada", new User("Ada", 36));
        await kv.TransactAsync(async tx =>
        {
            var ada = (await users.In(tx).GetAsync("ada"))!.Value;
            if (ada.Age == 36)
                await users.PutAsync("ada", ada with { Age = 37 });
            users.In(tx).Delete("ada");
            users.In(tx).Put("moved", ada, new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
            Assert.Null(await users.In(tx).GetAsync("ada"));
            tx.Put("copy", (await tx.GetAsync("user:moved", Json.Default.User))!.Value, Json.Default.User);
            tx.Put("text", "no JSON", default);
            await Assert.ThrowsAsync<JsonException>(async () => await tx.GetAsync("text", Json.Default.User));
            Assert.Throws<ArgumentException>(() => node.Api().Tenants.Open("other").View("", new BigEndian()).In(tx));
        });
        var (key, entry) = Assert.Single(await users.ScanAsync().ToListAsync());
        Assert.Equal(("moved", 37, true), (key, entry.Value.Age, entry.ExpiresAt is not null));
        Assert.Equal(entry.Value, (await kv.GetAsync("copy", Json.Default.User))?.Value);
    }

    internal sealed record User(string Name, int Age);

    [JsonSerializable(typeof(User))]
    [JsonSerializable(typeof(int?))]
    internal sealed partial class Json : JsonSerializerContext;

    private sealed class BigEndian : IValueSerializer<int>
    {
        public void Write(int value, IBufferWriter<byte> output)
        {
            BinaryPrimitives.WriteInt32BigEndian(output.GetSpan(sizeof(int)), value);
            output.Advance(sizeof(int));
        }

        public int Read(ReadOnlyMemory<byte> bytes) => BinaryPrimitives.ReadInt32BigEndian(bytes.Span);
    }
}
