using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Export;

/// <summary>Writes the lines of an export. <see cref="LineFields"/> is its reverse. Not thread-safe.</summary>
internal sealed class LineWriter : IDisposable
{
    private static readonly SearchValues<byte> Controls =
        SearchValues.Create([.. Enumerable.Range(0, ' ').Except(['\t', '\n', '\r']).Select(c => (byte)c), 0x7F]);

    private readonly PooledBuffer _buffer = new();
    private readonly Utf8JsonWriter _json;

    public LineWriter() => _json = new(_buffer, Options);

    public static JsonWriterOptions Options => new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public long Lines { get; private set; }

    public long SentBytes { get; private set; }

    public bool IsFull => _buffer.Length >= 1 << 20;

    /// <summary>The writer of the current line.</summary>
    public Utf8JsonWriter Json => _json;

    public LineWriter Begin(string kind)
    {
        _json.WriteStartObject();
        return Text("kind", kind);
    }

    public void End()
    {
        _json.WriteEndObject();
        _json.Flush();
        _json.Reset();
        _buffer.Write("\n"u8);
        Lines++;
    }

    public LineWriter Text(string name, string text)
    {
        _json.WriteString(name, text);
        return this;
    }

    public LineWriter Number(string name, long number, long? unless = null)
    {
        if (number != unless)
            _json.WriteNumber(name, number);
        return this;
    }

    public LineWriter Date(string name, long? date)
    {
        if (date is { } time)
            _json.WriteString(name, DateTime.UnixEpoch.AddTicks(
                Math.Clamp(time, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()) * TimeSpan.TicksPerMillisecond));
        return this;
    }

    public LineWriter Bytes(string name, ReadOnlySpan<byte> bytes, bool isOptional = false)
    {
        if (!Utf8.IsValid(bytes) || bytes.ContainsAny(Controls))
            _json.WriteBase64String(name + LineKind.Base64, bytes);
        else if (!bytes.IsEmpty || !isOptional)
            _json.WriteString(name, bytes);
        return this;
    }

    /// <summary>Like <see cref="Bytes"/>, but copies a JSON object or array that fits into a line.</summary>
    public LineWriter Value(string name, ReadOnlySpan<byte> bytes)
    {
        if (!IsJson(bytes) || HasLoneSurrogate(bytes))
            return Bytes(name, bytes);
        _json.WritePropertyName(name);
        _json.WriteRawValue(bytes, skipInputValidation: true);
        return this;
    }

    public async ValueTask SendAsync(Stream destination, CancellationToken cancellationToken)
    {
        await destination.WriteAsync(_buffer.Memory, cancellationToken).ConfigureAwait(false);
        SentBytes += _buffer.Length;
        _buffer.Clear();
    }

    public void Dispose()
    {
        _json.Dispose();
        _buffer.Dispose();
    }

    /// <summary>True for an object or array in strict JSON and in one line.</summary>
    public static bool IsJson(ReadOnlySpan<byte> bytes)
    {
        if (bytes is not ([(byte)'{', .., (byte)'}'] or [(byte)'[', .., (byte)']']) || bytes.ContainsAny("\r\n"u8) || !Utf8.IsValid(bytes))
            return false;
        try
        {
            var reader = new Utf8JsonReader(bytes);
            return reader.Read() && reader.TrySkip() && reader.BytesConsumed == bytes.Length;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    /// <summary>True if valid JSON has the escape of half a character. jq stops at such a line.</summary>
    private static bool HasLoneSurrogate(ReadOnlySpan<byte> json)
    {
        if (json.IndexOf(@"\ud"u8) < 0 && json.IndexOf(@"\uD"u8) < 0)
            return false;
        try
        {
            for (var reader = new Utf8JsonReader(json); reader.Read();)
            {
                if (reader.ValueIsEscaped)
                    _ = reader.GetString();
            }

            return false;
        }
        catch (InvalidOperationException)
        {
            return true;
        }
    }
}
