using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;

namespace RaftKv.AspNetCore.Http;

/// <summary>Reads a page of an index in parts, because the length of the records is not known before. Long records make short parts.</summary>
/// <remarks>Invariant: long records have their memory before they are read, and the number of parts is limited (<c>IndexApiTests</c>).</remarks>
internal sealed class IndexLookup(TenantClient client, string prefix, string index, IReadOnlyList<string?> values, MemoryAccount.Allotment memory)
{
    /// <summary>Maximum number of parts in a page. Entries without a record make empty parts.</summary>
    public const int MaxParts = 100;

    private const int FirstPartSize = 64, SizeDivisor = 8;

    private readonly List<KeyEntry> _records = [];
    private int _partSize = FirstPartSize;
    private long _bytes;

    public async Task<RangePage<KeyEntry>> ReadAsync(ScanOptions options, CancellationToken cancellation)
    {
        options = options with { Timeout = client.Timeout };
        for (var parts = 0; parts < MaxParts && await TryReadPartAsync(options, isFirst: parts == 0, cancellation) is { } part; parts++)
        {
            _records.AddRange(part.Items);
            _bytes += part.Items.Sum(record => (long)record.Key.Length + record.Entry.Value.Length);
            options = options with { Continuation = part.Continuation };
            if (part.Continuation is null || _records.Count == options.Limit || _bytes >= RangeApi.MaxListBytes || client.IsPaced)
                break;
        }

        memory.Shrink(RequestMemory.ReplyCopies * _bytes);
        await KeyApi.HoldAsync(memory, RequestMemory.ReplyCopies * _bytes, cancellation);
        return new RangePage<KeyEntry> { Items = _records, Continuation = options.Continuation };
    }

    /// <summary>Only the first part waits for memory or for the quota. A later one returns null instead, which ends the page.</summary>
    private async Task<RangePage<KeyEntry>?> TryReadPartAsync(ScanOptions options, bool isFirst, CancellationToken cancellation)
    {
        for (var isLater = !string.IsNullOrEmpty(options.Continuation); ; isLater = true)
        {
            var part = options with { Limit = Math.Min(_partSize, options.Limit - _records.Count) };
            var room = new ResultRoom(memory, _bytes, part.Limit == 1 ? int.MaxValue : RangeApi.MaxListBytes);
            var reserving = client.WithResultMemory(room.Reserve);
            try
            {
                return await client.SendPageAsync(
                    isFirst && isLater, () => reserving.LookUpAsync(prefix, index, values, part, cancellation), client.Timeout, cancellation);
            }
            catch (UnavailableException) when (room.IsTooLong)
            {
                _partSize = Math.Max(part.Limit / SizeDivisor, 1);
            }
            catch (UnavailableException) when (room.HasRefused && isFirst)
            {
                await room.WaitAsync(cancellation);
            }
            catch (RaftKvException e) when (!isFirst && (room.HasRefused || e is QuotaExceededException))
            {
                return null;
            }
        }
    }
}
