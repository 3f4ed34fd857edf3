using System.Text;
using System.Text.Json;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Export;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Records of queues that only a cut through a transaction, or an earlier version, leaves in a backup.</summary>
public sealed class QueueExportTests : IDisposable
{
    private readonly PooledBuffer _records = new(), _scratch = new();
    private readonly QueueHead _head = new() { FirstRevision = 7 };

    public void Dispose()
    {
        _records.Dispose();
        _scratch.Dispose();
    }

    [Fact]
    public async Task A_parcel_takes_its_place_and_a_receipt_removes_its_message()
    {
        AddParcel("{new}"u8, 0, "only"u8);
        AddParcel("{q}"u8, 2, "posted"u8);
        Add("{q}:due"u8, ValueKind.Queue,
            ([QueueNames.Head], _head.Encode(_scratch).ToArray()), Logged(0, "completed"u8), Logged(1, "a"u8), Logged(3, "b"u8));
        TransferredRecords.Write(_records, QueueReceipts.KeyOf("{q}:due"u8, _head.NumberOf(0)), default, []);
        Assert.Equal(["queue only", "queue a", "queue posted", "queue b"], await ExportAsync());
    }

    [Theory]
    [InlineData(5_000)]
    [InlineData(-5_000)]
    public void The_dates_of_a_moved_queue_follow_the_shift_of_its_clock(long shift)
    {
        using var spool = new ElementSpool();
        var queue = new QueueInBackup(spool) { Header = new(1, QueueClock.ExpiryOf(default).Time + shift, ValueKind.Queue) };
        queue.Add(QueueNames.Of(new byte[9], QueueNames.Log, 0), new LoggedMessage { AddedAt = 60_000 }.Encode(_scratch));
        Assert.Equal(60_300 + shift, Assert.Single(queue.ReadMessages(lead: 300)).State.AddedAt);
    }

    [Fact]
    public async Task A_queue_of_level_3_has_messages_and_a_hash_without_a_queue_stays_a_hash()
    {
        var (first, second) = (_head.NumberOf(0), _head.NumberOf(1));
        Add("{p}:ids"u8, ValueKind.Hash, ([65], [66]));
        Add("{q}:due"u8, ValueKind.SortedSet, ([0, .. first], new byte[8]), ([0, .. second], new byte[8]));
        Add("{q}:messages"u8, ValueKind.Hash,
            (QueueKeys.StateName(first), []), (QueueKeys.ValueName(first), [97]), (QueueKeys.ValueName(second), [98]));
        Assert.Equal(["hash B", "queue a", "queue b"], await ExportAsync());
    }

    [Fact]
    public async Task The_trace_context_of_a_message_is_not_exported_as_its_id()
    {
        byte[] traced = [0xFF, .. "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"u8];
        Add("{q}:due"u8, ValueKind.Queue, Logged(0, "a"u8, traced), Logged(1, "b"u8, "own"u8));
        Assert.Equal([0, 1], (await ExportLinesAsync()).Select(line => line.EnumerateObject().Count(field => field.Name is "id" or "idBase64")));
    }

    private (byte[], byte[]) Logged(ulong sequence, ReadOnlySpan<byte> value, ReadOnlySpan<byte> id = default) =>
        (QueueNames.Of(new byte[9], QueueNames.Log, sequence).ToArray(), new LoggedMessage { Value = value, Id = id }.Encode(_scratch).ToArray());

    private void AddParcel(ReadOnlySpan<byte> queue, ulong sequence, ReadOnlySpan<byte> value)
    {
        _scratch.Clear();
        Array.ForEach([_head.FirstRevision, sequence, 0UL, 0UL, 0UL], _scratch.WriteUInt64);
        _scratch.WriteByte((byte)PostMode.Shared);
        QueueAddCommand.WriteBody(_scratch, QueueKeys.Encode(queue), value, 0, []);
        TransferredRecords.Write(_records, UsedQueue.ParcelKeyOf(QueueKeys.DueOf(queue), sequence), default, _scratch.Span);
    }

    private void Add(ReadOnlySpan<byte> key, ValueKind kind, params (byte[] Name, byte[] Value)[] elements)
    {
        _scratch.Clear();
        _scratch.WriteByte(CollectionHead.SmallForm);
        Array.ForEach(elements, element => ElementList.Write(_scratch, element.Name, element.Value));
        TransferredRecords.Write(_records, key, new(1, QueueClock.ExpiryOf(default).Time, kind), _scratch.Span);
    }

    private async Task<IEnumerable<string>> ExportAsync() =>
        (await ExportLinesAsync()).Select(line => $"{line.GetProperty("kind")} {line.GetProperty("value")}");

    private async Task<IEnumerable<JsonElement>> ExportLinesAsync()
    {
        using var output = new MemoryStream();
        using var lines = new LineWriter();
        using var partition = new PartitionExport(lines, 0, [], 0, new(""));
        partition.Add(_records.Memory);
        await partition.CompleteAsync(() => default);
        await lines.SendAsync(output, default);
        return Encoding.UTF8.GetString(output.ToArray()).Split('\n')[..^1].Select(line => JsonElement.Parse(line));
    }
}
