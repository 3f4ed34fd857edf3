using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Keyspace notifications while the group of the keys loses its leader again and again: its change feed ends and is
/// resumed.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class KeyEventsTests : IDisposable
{
    private const int Keys = 20;

    private readonly MemoryExecutor _group = new(MemoryExecutorMode.Manual);
    private readonly ChannelHub _hub = new(static _ => { });
    private readonly Subscriber _subscriber = new(1 << 20);

    public void Dispose() => _group.Dispose();

    /// <param name="answers">Number of successful reads of changes before one finds no leader.</param>
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(int.MaxValue)]
    public async Task Each_change_is_published_once_and_in_order_during_elections(int answers)
    {
        var tenant = new Tenant(_group, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        await DoAsync(tenant.PutAsync("before", "").AsTask());
        var position = await DoAsync(PositionAsync(tenant));
        _hub.Subscribe("t", _subscriber, "__keyevent@0__:set"u8.ToArray(), isPattern: false);
        var read = 0;
        _group.Fault = operation => CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Watch && ++read % answers == 0
            ? (OperationStatus.Unavailable, "nobody leads") : null;
        using var events = new KeyEvents(_hub, "t", Watch, position, TimeProvider.System, NullLogger.Instance);
        events.Run();
        var (told, written, readBefore) = (new List<string>(), new List<string>(), 0);
        while (told.Count < Keys)
        {
            // One change after each read, so that some occur with a leader and some without. The changes never end, so
            // a lost one is followed by another.
            if (read != readBefore)
            {
                readBefore = read;
                written.Add($"key {written.Count}");
                await DoAsync(tenant.PutAsync(written[^1], "").AsTask());
            }

            _group.Turn();
            await Task.Yield();
            while (TryTake() is { } key)
                told.Add(key);
            Assert.Equal(written.Take(told.Count), told);
        }

        IAsyncEnumerable<ChangeBatch> Watch(string? from, CancellationToken stopped) =>
            tenant.WatchAsync("", new WatchOptions { From = from }, stopped);
    }

    /// <summary>Its position belongs to the dropped database, so the feed would end.</summary>
    [Fact]
    public async Task Notifications_continue_with_the_first_change_of_a_database_that_has_replaced_another()
    {
        var (begun, keys) = (new List<string?>(), new[] { "first", "second" });
        _hub.Subscribe("t", _subscriber, "__keyevent@5__:set"u8.ToArray(), isPattern: false);
        using var events = new KeyEvents(_hub, "t", Watch, "of the earlier one", TimeProvider.System, NullLogger.Instance, database: 5)
        {
            FindBeginning = () => "beginning",
        };
        events.Run();
        foreach (var expected in keys)
        {
            string? key = null;
            await Wait.UntilAsync(() => (key = TryTake()) is not null);
            Assert.NotNull(key);
            Assert.Equal(expected, key);
        }

        Assert.Equal(["of the earlier one", "beginning"], begun);

        async IAsyncEnumerable<ChangeBatch> Watch(string? from, [EnumeratorCancellation] CancellationToken stopped)
        {
            begun.Add(from);
            if (from != "beginning")
                throw WatchPosition.Invalid();
            foreach (var key in keys)
                yield return new ChangeBatch([new Change(ChangeType.Put, Encoding.UTF8.GetBytes(key), null)], new KeyLayout(0, []), []);
            await Task.FromCanceled(new CancellationToken(canceled: true)).WaitAsync(stopped);
        }
    }

    /// <summary>An invalid position has the same type of exception, and lets the notifications begin anew.</summary>
    [Fact]
    public void A_defect_costs_the_notifications_of_one_batch()
    {
        var (log, seen) = (new LineLogger(), new List<string>());
        using var events = new KeyEvents(_hub, "t", Watch, null, TimeProvider.System, log, onChange: change =>
        {
            seen.Add(Encoding.UTF8.GetString(change.Key.Span));
            if (seen.Count == 2)
                throw new ArgumentException("planted by the test");
        });
        // The watch never waits.
        events.Run();
        Assert.Equal(["a", "b", "c"], seen);
        Assert.Equal("Error: keyspace notifications of tenant t were skipped after an internal error", Assert.Single(log.Lines));

        static async IAsyncEnumerable<ChangeBatch> Watch(string? from, [EnumeratorCancellation] CancellationToken stopped)
        {
            foreach (var key in "abc")
                yield return new ChangeBatch([new Change(ChangeType.Put, new[] { (byte)key }, null)], new KeyLayout(0, []), []);
            await Task.FromCanceled(new CancellationToken(canceled: true)).WaitAsync(stopped);
        }
    }

    [Theory]
    [InlineData(KeyKind.Hash, "hset", "hash")]
    [InlineData(KeyKind.List, "lpush", "list")]
    [InlineData(KeyKind.Set, "sadd", "set")]
    [InlineData(KeyKind.SortedSet, "zadd", "zset")]
    [InlineData(KeyKind.Stream, "xadd", "stream")]
    public void A_change_of_a_collection_has_an_event_of_its_kind(KeyKind kind, string name, string type)
    {
        Assert.Equal(type, KeyKinds.NameOf(kind));
        _hub.Subscribe("t", _subscriber, "__keyspace@0__:k"u8.ToArray(), isPattern: false);
        using var events = new KeyEvents(_hub, "t", Watch, null, TimeProvider.System, NullLogger.Instance);
        events.Run();
        Assert.Equal(name, TryTake());

        async IAsyncEnumerable<ChangeBatch> Watch(string? from, [EnumeratorCancellation] CancellationToken stopped)
        {
            var entry = default(Entry) with { Kind = kind };
            yield return new ChangeBatch([new Change(ChangeType.Put, "k"u8.ToArray(), entry)], new KeyLayout(0, []), []);
            await Task.FromCanceled(new CancellationToken(canceled: true)).WaitAsync(stopped);
        }
    }

    private static async Task<string> PositionAsync(Tenant tenant)
    {
        await foreach (var batch in tenant.WatchAsync(""))
            return batch.Position;
        throw new InvalidOperationException("the watch has ended");
    }

    private async Task<T> DoAsync<T>(Task<T> task)
    {
        while (!task.IsCompleted)
        {
            _group.Turn();
            await Task.Yield();
        }

        return await task;
    }

    /// <summary>Returns the key of the next message; null if there is none.</summary>
    private string? TryTake()
    {
        var written = new System.Buffers.ArrayBufferWriter<byte>();
        return _subscriber.TryWrite(new RespWriter(written)) ? Encoding.UTF8.GetString(written.WrittenSpan).Split("\r\n")[^2] : null;
    }
}
