using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Readers that follow a stream.</summary>
public sealed class StreamWatchTests : IDisposable
{
    private readonly CancellationTokenSource _patience = new(TimeSpan.FromMinutes(1));

    public void Dispose() => _patience.Dispose();

    [Fact]
    public async Task A_reader_gets_each_entry_once_across_a_change_of_the_leader()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        await cluster.Tenant.Stream("x").AppendAsync("0");
        var leader = cluster.Leader;
        var stream = cluster.Nodes.First(node => node != leader).Tenant.Stream("x");
        var reading = stream.WatchAsync(null, _patience.Token).Select(entry => entry.Value).Take(20).ToListAsync();
        for (var i = 1; i < 20; i++)
        {
            if (i == 10)
                await leader.KillAsync();
            await stream.AppendAsync($"{i}");
        }

        Assert.Equal(Enumerable.Range(0, 20).Select(i => $"{i}"), await reading);
    }

    [Fact]
    public async Task A_reader_whose_next_entry_was_trimmed_learns_where_to_go_on()
    {
        await using var cluster = await TestCluster.StartAsync();
        var stream = cluster.Tenant.Stream("x");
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

    [Fact]
    public async Task A_reader_of_new_entries_waits_until_one_comes_or_it_is_cancelled()
    {
        await using var cluster = await TestCluster.StartAsync();
        var stream = cluster.Tenant.Stream("x");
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

    [Fact]
    public async Task A_slow_reader_outlasts_the_change_history_and_a_new_stream_with_smaller_ids()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.ChangeHistoryBytes = 1 << 20);
        var stream = cluster.Tenant.Stream("x");
        await cluster.Tenant.CallAsync([.. "x"u8], CollectionCommands.Encode(into =>
        {
            StreamAddCommand.Encode(into, "x"u8, IdSource.Given, new StreamId(long.MaxValue, 0));
            StreamAddCommand.AddField(into, "value"u8, "a"u8);
        }), default, default);
        await using var reader = Follow(stream);
        Assert.Equal("a", await NextAsync(reader));
        await stream.AppendAsync("b");
        Assert.Equal("b", await NextAsync(reader));
        for (var i = 0; i < 30; i++)
            await cluster.Tenant.PutAsync("{x} more", new string('v', 100_000));
        await stream.ClearAsync();
        await stream.AppendAsync("c");
        Assert.Equal("c", await NextAsync(reader));
    }

    private static async Task<string> NextAsync(IAsyncEnumerator<StreamEntry<string>> reader)
    {
        Assert.True(await reader.MoveNextAsync());
        return reader.Current.Value;
    }

    private IAsyncEnumerator<StreamEntry<string>> Follow(TenantStream<string> stream, string? after = null) =>
        stream.WatchAsync(after).GetAsyncEnumerator(_patience.Token);
}
