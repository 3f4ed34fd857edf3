using System.Buffers;
using System.Text;

namespace RaftKv.Bench.Load;

/// <summary>
/// Counts the replies in a stream of RESP bytes that arrive in arbitrary pieces, without keeping them. An array is one reply and may not
/// contain arrays.
/// </summary>
public sealed class ReplyScanner
{
    private readonly StringBuilder _line = new();
    private long _skip;
    private long _elements;

    /// <summary>Number of error replies.</summary>
    public long Errors { get; private set; }

    /// <summary>Text of the first error.</summary>
    public string? FirstError { get; private set; }

    /// <summary>True if a value was nil or an empty array.</summary>
    public bool HasEmptyReply { get; private set; }

    /// <summary>The latest integer.</summary>
    public long LastInteger { get; private set; }

    /// <summary>Buffer for the latest bulk string and its line end; null to keep none.</summary>
    public ArrayBufferWriter<byte>? LastBulk { get; set; }

    /// <summary>Examines the next bytes and returns the number of replies that they complete.</summary>
    /// <exception cref="InvalidDataException">The bytes are not a known kind of reply.</exception>
    public int Feed(ReadOnlySpan<byte> bytes)
    {
        var complete = 0;
        while (!bytes.IsEmpty)
        {
            if (_skip > 0)
            {
                var skipped = (int)Math.Min(_skip, bytes.Length);
                LastBulk?.Write(bytes[..skipped]);
                bytes = bytes[skipped..];
                _skip -= skipped;
                complete += _skip == 0 ? Finish() : 0;
                continue;
            }

            var end = bytes.IndexOf((byte)'\n');
            if (_line.Length == 0 && end == 4 && bytes.StartsWith("+OK\r"u8))
            {
                // Nearly all replies to writes. Avoid creating a text.
                complete += Finish();
            }
            else
            {
                _line.Append(Encoding.ASCII.GetString(end < 0 ? bytes : bytes[..end]));
                if (end < 0)
                    return complete;
                complete += FinishLine();
            }

            bytes = bytes[(end + 1)..];
        }

        return complete;
    }

    private int FinishLine()
    {
        var line = _line.ToString().TrimEnd('\r');
        _line.Clear();
        switch (line.Length == 0 ? '\0' : line[0])
        {
            case ':' when long.TryParse(line.AsSpan(1), out var integer):
                LastInteger = integer;
                return Finish();
            case '+' or '_' or '#' or ',':
                return Finish();
            case '-':
                Errors++;
                FirstError ??= line[1..];
                return Finish();
            case '$' when long.TryParse(line.AsSpan(1), out var length):
                HasEmptyReply |= length < 0;
                LastBulk?.ResetWrittenCount();
                _skip = length < 0 ? 0 : length + 2;
                return length < 0 ? Finish() : 0;
            case '*' when long.TryParse(line.AsSpan(1), out var elements):
                HasEmptyReply |= elements <= 0;
                _elements = Math.Max(0, elements);
                return _elements == 0 ? 1 : 0;
            default:
                throw new InvalidDataException($"not a reply: '{line}'");
        }
    }

    /// <summary>Ends a value. Returns 1 if this also ends a reply.</summary>
    private int Finish()
    {
        if (_elements > 0)
            _elements--;
        return _elements == 0 ? 1 : 0;
    }
}
