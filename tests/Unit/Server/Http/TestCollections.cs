using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Replaces keys of the tenant orders by collections of any kind, with any content. Each character of a text is one byte.</summary>
internal static class TestCollections
{
    public static Task PutListAsync(this HttpNode node, string key, params IEnumerable<string> values) =>
        node.PutStoredAsync(key, ValueKind.List, values.Select((value, i) => (Bytes($"{i:D8}"), Bytes(value))));

    public static Task PutSetAsync(this HttpNode node, string key, params IEnumerable<string> members) =>
        node.PutStoredAsync(key, ValueKind.Set, members.Select(member => (Bytes(member), Bytes(""))));

    public static Task PutSortedSetAsync(this HttpNode node, string key, params IEnumerable<(string Member, double Score)> members)
    {
        using var buffer = new PooledBuffer();
        var elements = new List<(byte[], byte[])>();
        foreach (var (member, score) in members)
        {
            var byScore = SortedSetFormat.NameOf(score, Bytes(member), buffer).ToArray();
            elements.Add((byScore, []));
            elements.Add((SortedSetFormat.NameOf(Bytes(member), buffer).ToArray(), byScore[1..(1 + SortedSetFormat.ScoreSize)]));
        }

        return node.PutStoredAsync(key, ValueKind.SortedSet, elements);
    }

    /// <summary>Writes a stream that also has a head and a group. Each entry has the fields n = its value, and n = again.</summary>
    public static Task PutStreamAsync(this HttpNode node, string key, params IEnumerable<(ulong Time, string Value)> entries) =>
        node.PutStoredAsync(key, ValueKind.Stream,
        [
            (StreamNames.Head.ToArray(), new byte[StreamHead.Size]), (StreamNames.Group("group"u8), new byte[24]),
            .. entries.Select(e => (StreamNames.Of(StreamNames.Entries, new(e.Time, 1)),
                Join([(Bytes("n"), Bytes(e.Value)), (Bytes("n"), Bytes("again"))]))),
        ]);

    public static async Task PutStoredAsync(this HttpNode node, string key, ValueKind kind, IEnumerable<(byte[] Name, byte[] Value)> elements)
    {
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = node.Tenants.Open("orders");
        // A scan waits for the routes of the tenant.
        await tenant.ScanAsync(key).AnyAsync();
        byte[] whole = [CollectionHead.SmallForm, .. Join(elements)];
        Assert.Equal(ResultStatus.Ok, await PendingOperation<ResultStatus>.SendAsync(
            node.Executor, tenant.Client.RouteOf(Bytes(key)), OperationKind.Write, TimeSpan.FromMinutes(1),
            command => PutAnyCommand.Encode(command, Bytes(key), kind, whole),
            operation => new CommandResult(operation.Result.Span).Status, default));
    }

    private static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    private static byte[] Join(IEnumerable<(byte[] Name, byte[] Value)> elements)
    {
        using var buffer = new PooledBuffer();
        foreach (var (name, value) in elements)
            ElementList.Write(buffer, name, value);
        return buffer.Span.ToArray();
    }
}
