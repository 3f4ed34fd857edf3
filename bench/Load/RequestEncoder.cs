using System.Globalization;
using System.Text;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Buffers;

namespace RaftKv.Bench.Load;

/// <summary>Chooses and encodes the requests of one client.</summary>
public sealed class RequestEncoder
{
    private const string KeyFormat = "key:000000000000";
    private readonly LoadOptions _options;
    private readonly Random _random;
    private readonly byte[] _value;
    private readonly byte[] _set;
    private readonly byte[] _get;
    private readonly byte[] _wait;
    private readonly int _setKeyAt;
    private readonly int _getKeyAt;

    /// <summary>Creates the encoder of client number <paramref name="client"/>.</summary>
    public RequestEncoder(LoadOptions options, int client)
    {
        _options = options;
        _random = new Random((options.Seed * 1_000_003) + client);
        _value = new byte[options.Size];
        _random.NextBytes(_value);
        // Without a time limit: with one, the reply could report fewer replicas.
        _wait = Encoding.ASCII.GetBytes($"*3\r\n$4\r\nWAIT\r\n$1\r\n{options.WaitReplicas}\r\n$1\r\n0\r\n");
        // The key of a hash ends with its number, and is followed by the field.
        var hash = string.Create(CultureInfo.InvariantCulture, $"hash{options.Fields}:000000000000");
        var (set, get) = options.Fields == 0 ? ("*3\r\n$3\r\nSET", "*2\r\n$3\r\nGET")
            : ($"*4\r\n$4\r\nHSET\r\n${hash.Length}\r\n{hash}", $"*3\r\n$4\r\nHGET\r\n${hash.Length}\r\n{hash}");
        _set = [.. Encoding.ASCII.GetBytes($"{set}\r\n$16\r\n{KeyFormat}\r\n${options.Size}\r\n"), .. _value, .. "\r\n"u8];
        _get = Encoding.ASCII.GetBytes($"{get}\r\n$16\r\n{KeyFormat}\r\n");
        _setKeyAt = _set.AsSpan().IndexOf(Encoding.ASCII.GetBytes(KeyFormat));
        _getKeyAt = _get.AsSpan().IndexOf(Encoding.ASCII.GetBytes(KeyFormat));
    }

    /// <summary>Appends a request and returns its number of replies.</summary>
    public int Append(PooledBuffer into)
    {
        if (_options.Mix == Mix.Pair)
            return AppendPair(into);
        var isSet = _options.Mix switch { Mix.Set => true, Mix.Get => false, _ => _random.Next(10) == 0 };
        return isSet ? AppendSet(into, _random.Next(_options.Keys)) : AppendGet(into, _random.Next(_options.Keys));
    }

    /// <summary>Appends a write of a given key.</summary>
    public int AppendSet(PooledBuffer into, int key)
    {
        Append(into, _set, _setKeyAt, key);
        return 1;
    }

    /// <summary>Appends the WAIT that ends a pipeline, if the load has replicas. Returns its number of replies.</summary>
    public int AppendWait(PooledBuffer into)
    {
        if (_options.WaitReplicas == 0)
            return 0;
        into.Write(_wait);
        return 1;
    }

    private int AppendPair(PooledBuffer into)
    {
        into.Write("*1\r\n$5\r\nMULTI\r\n"u8);
        var one = _random.Next(_options.Keys);
        for (var i = 0; i < Math.Max(2, _options.Partitions); i++)
        {
            var key = one;
            while (_options.Keys > 1 && (_options.Partitions > 1 ? PartitionOf(key) != i : i == 1 && key == one))
                key = _random.Next(_options.Keys);
            AppendPart(into, key, one);
        }

        into.Write("*1\r\n$4\r\nEXEC\r\n"u8);
        return 2 + Math.Max(2, _options.Partitions);
    }

    /// <summary>Appends a key. The tag in braces keeps keys in one partition.</summary>
    private void AppendPart(PooledBuffer into, int key, int together)
    {
        if (_options.Partitions > 1)
        {
            AppendSet(into, key);
            return;
        }

        var name = string.Create(CultureInfo.InvariantCulture, $"{{{together}}}:{key}");
        into.Write(Encoding.ASCII.GetBytes($"*3\r\n$3\r\nSET\r\n${name.Length}\r\n{name}\r\n${_options.Size}\r\n"));
        into.Write(_value);
        into.Write("\r\n"u8);
    }

    private int PartitionOf(int key) =>
        KeyPartitioner.PartitionOf(Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"key:{key:D12}")), _options.Partitions);

    private int AppendGet(PooledBuffer into, int key)
    {
        Append(into, _get, _getKeyAt, key);
        return 1;
    }

    private void Append(PooledBuffer into, byte[] template, int keyAt, int key)
    {
        var start = into.Length;
        into.Write(template);
        WriteLastDigits(into.WritableSpan.Slice(start + keyAt, KeyFormat.Length), key);
        if (_options.Fields > 0)
            WriteLastDigits(into.WritableSpan.Slice(start, keyAt - "\r\n$16\r\n".Length), key / _options.Fields);
    }

    private static void WriteLastDigits(Span<byte> text, int number)
    {
        for (var i = text.Length - 1; number > 0; i--, number /= 10)
            text[i] = (byte)('0' + (number % 10));
    }
}
