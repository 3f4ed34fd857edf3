using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Readers that follow a stream.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class StreamWatchTests : IDisposable
{
    private readonly TimeLimit _patience = new(TimeSpan.FromMinutes(1));

    public void Dispose() => _patience.Dispose();

    [ApiFact]
    public async Task A_reader_gets_each_entry_once_across_a_change_of_the_leader()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        await cluster.Api().Tenant.Stream("x").AppendAsync("0");
        var leader = cluster.Leader;
        var stream = cluster.Nodes.First(node => node != leader).Api().Tenant.Stream("x");
        var reading = stream.WatchAsync(null, _patience.Token).Select(entry => entry.Value).Take(20).ToListAsync();
        for (var i = 1; i < 20; i++)
        {
            if (i == 10)
                await leader.KillAsync();
            await stream.AppendAsync($"{i}");
        }

        Assert.Equal(Enumerable.Range(0, 20).Select(i => $"{i}"), await reading);
    }

    [ApiFact]
    public async Task A_reader_whose_next_entry_was_trimmed_learns_where_to_go_on()
    {
        await using var cluster = await TestCluster.StartAsync();
        var stream = cluster.Api().Tenant.Stream("x");
        await stream.AppendAsync("a");
        await using var reader = Follow(stream);
        Assert.Equal("a", await NextAsync(reader));
        await stream.AppendAsync("b", 1);
        Assert.Equal("b", await NextAsync(reader));
        await stream.AppendAsync("c", 1);
        await stream.AppendAsync("d", 1);
        var thrown = await Assert.ThrowsAsync<HistoryCompactedException>(() => NextAsync(reader));
        foreach (var after in new[] { thrown.FirstAvailable, null })
            Assert.Equal("d", (await stream.WatchAsync(after, _patience.Token).FirstAsync()).Value);
    }

    [ApiFact]
    public async Task A_reader_of_new_entries_waits_until_one_comes_or_it_is_cancelled()
    {
        await using var cluster = await TestCluster.StartAsync();
        var stream = cluster.Api().Tenant.Stream("x");
        await stream.AppendAsync("old");
        await using var reader = Follow(stream, "$");
        var next = NextAsync(reader);
        while (!next.IsCompleted)
            await stream.AppendAsync("new");
        Assert.Equal("new", await next);
        await using var late = Follow(stream, (await stream.ScanAsync().LastAsync()).Id);
        next = NextAsync(late);
        await stream.ExpireAsync(TimeSpan.FromDays(1));
        await _patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => next);
    }

    [ApiFact]
    public async Task A_slow_reader_outlasts_the_change_history_and_a_new_stream_with_smaller_ids()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.ChangeHistoryBytes = 1 << 20);
        var stream = cluster.Api().Tenant.Stream("x");
        await WriteAsync(cluster, Add("x", long.MaxValue, "a"));
        await using var reader = Follow(stream);
        Assert.Equal("a", await NextAsync(reader));
        await stream.AppendAsync("b");
        Assert.Equal("b", await NextAsync(reader));
        for (var i = 0; i < 30; i++)
            await cluster.Api().Tenant.PutAsync("{x} more", new string('v', 100_000));
        await stream.ClearAsync();
        await stream.AppendAsync("c");
        Assert.Equal("c", await NextAsync(reader));
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_reader_lists_all_of_a_new_stream_with_the_same_ids(bool isRenamed)
    {
        await using var cluster = await TestCluster.StartAsync();
        using var batch = cluster.Api().Tenant.CreateBatch();
        // Both streams are created at one revision.
        batch.AddForCollection([.. "x"u8], Add("x", 1, "a"), isWrite: true);
        batch.AddForCollection([.. "{x}2"u8], Add("{x}2", 1, "b"), isWrite: true);
        await cluster.Api().Tenant.BatchAsync(batch);
        await using var reader = Follow(cluster.Api().Tenant.Stream("x"));
        Assert.Equal("a", await NextAsync(reader));
        await (isRenamed
            ? WriteAsync(cluster, into => RenameCommand.Encode(into, "{x}2"u8, "x"u8))
            : WriteAsync(cluster, into => DeleteCommand.Encode(into, "x"u8), Add("x", 1, "b")));
        await WriteAsync(cluster, Add("x", 2, "c"));
        Assert.Equal("b", await NextAsync(reader));
        Assert.Equal("c", await NextAsync(reader));
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_reader_repeats_nothing_when_the_last_id_and_the_count_are_lowered(bool isTrimmed)
    {
        await using var cluster = await TestCluster.StartAsync();
        await WriteAsync(cluster, Add("x", 1, "a"), Add("x", 2, "b"), Add("x", 9, "c"));
        await using var reader = Follow(cluster.Api().Tenant.Stream("x"), "2-0");
        Assert.Equal("c", await NextAsync(reader));
        await WriteAsync(
            cluster,
            into => StreamTrimCommand.Encode(into, "x"u8, new StreamTrim { MaxLength = isTrimmed ? 2 : 3 }),
            into => StreamRemoveCommand.EncodeDelete(into, "x"u8, new StreamId(9, 0)),
            into => StreamSetIdCommand.Encode(into, "x"u8, new StreamId(2, 0), entriesAdded: 2));
        await using var late = Follow(cluster.Api().Tenant.Stream("x"), "9-0");
        var sequence = 0UL;
        foreach (var each in new[] { reader, late })
        {
            // The reader may not have seen the lowered id before the first new entry.
            var next = NextAsync(each);
            while (!next.IsCompleted)
                await WriteAsync(cluster, Add("x", 3, "new", sequence++));
            Assert.Equal("new", await next);
        }
    }

    [ApiFact]
    public async Task A_reader_repeats_nothing_of_a_stream_that_comes_back()
    {
        await using var cluster = await TestCluster.StartAsync();
        await WriteAsync(cluster, Add("x", 1, "a"));
        await using var reader = Follow(cluster.Api().Tenant.Stream("x"));
        Assert.Equal("a", await NextAsync(reader));
        await WriteAsync(cluster, into => RenameCommand.Encode(into, "x"u8, "{x}2"u8));
        var next = NextAsync(reader);
        // These requests give the reader time to find the key missing.
        for (var time = 2UL; time < 20; time++)
            await WriteAsync(cluster, Add("{x}2", time, "b"));
        await WriteAsync(cluster, into => RenameCommand.Encode(into, "{x}2"u8, "x"u8));
        Assert.Equal("b", await next);
    }

    private static Action<PooledBuffer> Add(string key, ulong time, string value, ulong sequence = 0) => into =>
    {
        StreamAddCommand.Encode(into, Encoding.UTF8.GetBytes(key), IdSource.Given, new StreamId(time, sequence));
        StreamAddCommand.AddField(into, "value"u8, Encoding.UTF8.GetBytes(value));
    };

    private static async Task WriteAsync(TestCluster cluster, params Action<PooledBuffer>[] commands)
    {
        foreach (var command in commands)
            await cluster.Tenant.Client.CallAsync([.. "x"u8], CollectionCommands.Encode(command), default, default);
    }

    private static async Task<string> NextAsync(IAsyncEnumerator<StreamEntry<string>> reader)
    {
        Assert.True(await reader.MoveNextAsync());
        return reader.Current.Value;
    }

    private IAsyncEnumerator<StreamEntry<string>> Follow(TenantStream<string> stream, string? after = null) =>
        stream.WatchAsync(after).GetAsyncEnumerator(_patience.Token);
}
