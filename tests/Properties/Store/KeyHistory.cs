using System.Buffers.Binary;
using RaftKv.Engine;
using RaftKv.Engine.Store.Keys;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.Store;

/// <summary>Series of keys with common prefixes, which grow and shrink in a drawn order. Single keys stand between them.</summary>
internal sealed class KeyHistory
{
    private readonly SeededRandom _random;
    private readonly List<Series> _series = [];
    private readonly int _suffixBytes;
    private readonly bool _hasShortFirstKeys;

    public KeyHistory(SeededRandom random)
    {
        _random = random;
        _suffixBytes = random.Chance(500) ? 0 : random.Below(1 << random.Below(7));
        var nameBytes = random.Chance(100) ? random.Below(2_500) : random.Below(70);
        var (idBytes, perOwner) = (random.Between(1, 16), random.Between(1, 6));
        var (singles, length) = (random.Chance(500) ? 0 : random.Below(800), random.Between(2, 1 << random.Between(2, 7)));
        var shortest = random.Chance(500) ? length / 2 : length - 1;
        _hasShortFirstKeys = random.Chance(250);
        for (var keys = 0; keys < 8_000 && keys * nameBytes < 1_000_000;)
        {
            var owner = Draw(idBytes + 3);
            for (var i = 0; i < perOwner; i++)
            {
                _series.Add(new([.. owner, (byte)i, .. Draw(nameBytes)], random.Chance(singles) ? 1 : random.Between(shortest, length)));
                keys += _series[^1].Length;
            }
        }

        if (random.Chance(500))
            _series.Sort((a, b) => a.Prefix.AsSpan().SequenceCompareTo(b.Prefix));
    }

    public KeyIndex Index { get; set; } = new();

    /// <summary>The present keys of each series.</summary>
    public IEnumerable<IEnumerable<byte[]>> KeysBySeries => _series.Select(series => series.Numbers.Select(number => KeyOf(series, number)));

    public static IndexEntry Entry => new(8, 20);

    /// <summary>Extends one series after the other, or all of them in turns.</summary>
    public void Grow()
    {
        var added = _series.SelectMany(series => Enumerable.Range(0, series.Length).Select(turn => (Series: series, Turn: turn)));
        var order = _random.Below(3);
        foreach (var (series, _) in order == 0 ? added : added.OrderBy(key => order == 1 ? (ulong)key.Turn : _random.Next()))
        {
            series.Numbers.Add(series.Numbers.Count == 0 ? 0 : series.Numbers[^1] + 1);
            Index.Set(KeyOf(series, series.Numbers[^1]), Entry, out _);
        }
    }

    /// <summary>Removes the oldest keys of each series, or any.</summary>
    public void Shrink(Action<byte[]> remove)
    {
        var (kept, isScattered) = (_random.Between(1, 1 << _random.Between(1, 6)), _random.Chance(300));
        foreach (var series in _series)
        {
            while (series.Numbers.Count > Math.Min(kept, series.Length))
            {
                var position = isScattered ? _random.Below(series.Numbers.Count) : 0;
                remove(KeyOf(series, series.Numbers[position]));
                series.Numbers.RemoveAt(position);
            }
        }
    }

    private byte[] KeyOf(Series series, int number)
    {
        if (_hasShortFirstKeys && number == 0)
            return series.Prefix;
        byte[] key = [.. series.Prefix, .. new byte[sizeof(int) + _suffixBytes]];
        BinaryPrimitives.WriteInt32BigEndian(key.AsSpan(series.Prefix.Length), number);
        return key;
    }

    private byte[] Draw(int length)
    {
        var bytes = new byte[length];
        _random.Fill(bytes);
        return bytes;
    }

    private sealed record Series(byte[] Prefix, int Length)
    {
        public List<int> Numbers { get; } = [];
    }
}
