using System.Buffers;
using System.Text;
using System.Text.Unicode;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;

namespace RaftKv.AspNetCore.Http;

/// <summary>Finds one page of the prefixes that continue a given one up to the next separator. An instance serves one request.</summary>
/// <remarks>
/// Invariant: the work for a page does not grow with the number of keys, because a new scan begins behind each prefix that has more than
/// <see cref="MaxCounted"/> (<c>PrefixApiTests</c>).
/// </remarks>
internal sealed class PrefixSearch(Tenant tenant, byte[] parent, byte[] separators, int limit)
{
    /// <summary>Maximum number of keys that are counted for a prefix.</summary>
    public const int MaxCounted = 100;

    /// <summary>Number of keys outside the listed prefixes at which a page ends.</summary>
    public const int MaxOtherKeys = 1_000;

    /// <summary>Length of all visited keys at which a page ends.</summary>
    private const int MaxKeyBytes = 1 << 20;

    private readonly List<PrefixDescription> _found = [];
    private int _otherKeys;
    private int _keyBytes;
    private string? _next;

    /// <summary>Reads the page that begins at the <see cref="PrefixList.Next"/> of another, or the first one.</summary>
    public async Task<PrefixList> ReadAsync(string? after, CancellationToken cancellation)
    {
        var from = string.IsNullOrEmpty(after) ? parent : Continuations.Decode(after).ToArray();
        for (var isLater = after is not null; from is not null; isLater = true)
        {
            var rest = KeyRange.Prefix(parent).Intersect(KeyRange.Between(from, ReadOnlyMemory<byte>.Empty));
            from = await tenant.Client.SendPageAsync(isLater, () => ScanAsync(rest, cancellation), tenant.Client.Timeout, cancellation);
        }

        return new PrefixList(_found, _next);
    }

    /// <summary>Scans until a prefix has too many keys, and returns the first key behind them; null at the end of the page.</summary>
    private async ValueTask<byte[]?> ScanAsync(KeyRange range, CancellationToken cancellation)
    {
        var (prefix, count) = (ReadOnlyMemory<byte>.Empty, 0);
        await foreach (var entry in tenant.ScanAsync(range, new ScanOptions { KeysOnly = true }, cancellation))
        {
            if (prefix.IsEmpty || !entry.Key.Span.StartsWith(prefix.Span))
            {
                Add(prefix.Span, count, hasMoreKeys: false);
                (prefix, count) = (entry.Key[..PrefixLengthOf(entry.Key.Span)], 0);
                if (_found.Count == limit || _otherKeys >= MaxOtherKeys || _keyBytes >= MaxKeyBytes)
                {
                    _next = Continuations.Encode(entry.Key.Span);
                    return null;
                }
            }
            else if (count == MaxCounted)
            {
                Add(prefix.Span, count, hasMoreKeys: true);
                return KeyRange.Prefix(prefix).End is { IsEmpty: false } end ? end.ToArray() : null;
            }

            count++;
            _keyBytes += entry.Key.Length;
        }

        Add(prefix.Span, count, hasMoreKeys: false);
        return null;
    }

    private void Add(ReadOnlySpan<byte> prefix, int keys, bool hasMoreKeys)
    {
        if (!prefix.IsEmpty && Utf8.IsValid(prefix))
            _found.Add(new PrefixDescription(Encoding.UTF8.GetString(prefix), keys, hasMoreKeys));
        else
            _otherKeys += keys;
    }

    /// <summary>Returns 0 for a key without a prefix. Bytes that are not text end a prefix too, so that binary keys are skipped together.</summary>
    private int PrefixLengthOf(ReadOnlySpan<byte> key)
    {
        for (var at = parent.Length; at < key.Length;)
        {
            if (separators.AsSpan().Contains(key[at]))
                return at + 1;
            // The byte behind an incomplete character belongs to the prefix, because another key can complete that character.
            if (Rune.DecodeFromUtf8(key[at..], out _, out var length) == OperationStatus.InvalidData)
                return Math.Min(at + length + 1, key.Length);
            at += length;
        }

        return 0;
    }
}
