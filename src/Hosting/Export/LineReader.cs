using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using RaftKv.Engine.State;

namespace RaftKv.Hosting.Export;

/// <summary>
/// Reads the JSON objects of a file as editors and tools save it: in any form of Unicode, with any line ends, with comments, indented, or as
/// one array. Not thread-safe.
/// </summary>
internal sealed class LineReader(Stream source, Func<long, ValueTask>? holdMemory)
{
    private const int UsualBytes = 256 << 10, MaxBytes = 4 * CommandLimits.ValueCeiling;

    /// <summary>A long line is in memory as text, as a value, as a command and in a batch.</summary>
    private const int Copies = 4;

    private Stream? _text;
    private byte[] _buffer = new byte[UsualBytes];
    private int _start, _end, _arrays;
    private bool _hasEnded, _isAfterReturn;

    public static JsonReaderOptions Syntax => new() { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip, MaxDepth = 256 };

    /// <summary>The line in which the current object begins.</summary>
    public long FirstLine { get; private set; } = 1;

    /// <summary>The line in which the current object ends.</summary>
    public long LastLine { get; private set; } = 1;

    /// <summary>Returns the next object, which is valid until the next call; null at the end.</summary>
    /// <exception cref="InvalidDataException">The text is no such object.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        _text ??= await OpenAsync(cancellationToken).ConfigureAwait(false);
        while (true)
        {
            while (MeasureFiller(_buffer.AsSpan(_start.._end)) is > 0 and var filler)
                Advance(filler);
            FirstLine = LastLine;
            if (MeasureObject(_buffer.AsSpan(_start.._end)) is > 0 and var length)
            {
                Advance(length);
                return _buffer.AsMemory(_start - length, length);
            }

            if (_hasEnded)
                return _start == _end && _arrays == 0 ? null : throw new InvalidDataException("The file is cut off here, or is no JSON.");
            await FillAsync(_text, cancellationToken).ConfigureAwait(false);
        }
    }

    private static int MeasureObject(ReadOnlySpan<byte> text)
    {
        // The rest of a comment or of a byte order mark may follow.
        if (text is [] or [(byte)'/' or (byte)'#', ..] or [0xEF] or [0xEF, 0xBB])
            return 0;
        if (text[0] != '{')
            throw new InvalidDataException("""The line is no JSON object such as {"key":"a","value":"b"}.""");
        var reader = new Utf8JsonReader(text, isFinalBlock: false, new(Syntax));
        try
        {
            var length = reader.Read() && reader.TrySkip() ? (int)reader.BytesConsumed : 0;
            return Utf8.IsValid(text[..length]) ? length : throw new InvalidDataException("The line is not UTF-8; save the file as UTF-8.");
        }
        catch (JsonException e)
        {
            throw new InvalidDataException(e.LineNumber == 0 ? $"The JSON is wrong at byte {e.BytePositionInLine + 1}."
                : $"The JSON object is not closed, or is wrong in its line {e.LineNumber + 1}.", e);
        }
    }

    /// <summary>Returns the length of the first item if it can stand between objects; otherwise 0.</summary>
    private int MeasureFiller(ReadOnlySpan<byte> text)
    {
        _arrays += text is [(byte)'[', ..] ? 1 : text is [(byte)']', ..] ? -1 : 0;
        return text switch
        {
            [var first, ..] when " \t\r\n,[]\u001A\u001E"u8.Contains(first) => 1,
            [0xEF, 0xBB, 0xBF, ..] => 3,
            [(byte)'#', ..] or [(byte)'/', (byte)'/', ..] => text.IndexOfAny("\r\n"u8) is > 0 and var end ? end : _hasEnded ? text.Length : 0,
            [(byte)'/', (byte)'*', ..] when text.IndexOf("*/"u8) is > 0 and var close => close + 2,
            _ => 0,
        };
    }

    private void Advance(int length)
    {
        foreach (var next in _buffer.AsSpan(_start, length))
        {
            LastLine += next == '\r' || (next == '\n' && !_isAfterReturn) ? 1 : 0;
            _isAfterReturn = next == '\r';
        }

        _start += length;
    }

    private async ValueTask FillAsync(Stream text, CancellationToken cancellationToken)
    {
        var rest = _buffer.AsMemory(_start.._end);
        if (rest.Length >= MaxBytes)
            throw new InvalidDataException($"The line is longer than the limit of {MaxBytes} bytes.");
        var size = Math.Clamp(rest.Length + (rest.Length / 2), UsualBytes, MaxBytes);
        if (size != _buffer.Length)
        {
            if (holdMemory is not null)
                await holdMemory(size == UsualBytes ? 0 : (long)Copies * size).ConfigureAwait(false);
            _buffer = new byte[size];
        }

        rest.CopyTo(_buffer);
        // An incomplete object is parsed again, so a long one must grow by a share of its length.
        var least = Math.Clamp(rest.Length / 2, 1, size - rest.Length);
        var read = await text.ReadAtLeastAsync(_buffer.AsMemory(rest.Length), least, throwOnEndOfStream: false, cancellationToken)
            .ConfigureAwait(false);
        (_start, _end, _hasEnded) = (0, rest.Length + read, read < least);
    }

    private async Task<Stream> OpenAsync(CancellationToken cancellationToken)
    {
        var pipe = PipeReader.Create(source, new(bufferSize: 64 << 10, leaveOpen: true));
        var start = (await pipe.ReadAtLeastAsync(4, cancellationToken).ConfigureAwait(false)).Buffer;
        Encoding? encoding = start.Slice(0, Math.Min(start.Length, 4)).ToArray() switch
        {
            [0x1F, 0x8B, ..] => throw new InvalidDataException("The file is compressed; unpack it with gzip first."),
            [_, _, 0, 0] => new UTF32Encoding(false, false, true),
            [0, 0, ..] => new UTF32Encoding(true, false, true),
            [0xFF, 0xFE, ..] or [_, 0, ..] => new UnicodeEncoding(false, false, true),
            [0xFE, 0xFF, ..] or [0, ..] => new UnicodeEncoding(true, false, true),
            _ => null,
        };
        pipe.AdvanceTo(start.Start);
        return encoding is null ? pipe.AsStream() : Encoding.CreateTranscodingStream(pipe.AsStream(), encoding, Encoding.UTF8);
    }
}
