using System.Globalization;
using System.IO.Hashing;
using System.Text;
using RaftKv.Engine.State;

namespace RaftKv.Hosting.Export;

internal enum PartOutcome
{
    Stored,
    Kept,
    Expired,

    /// <summary>An interrupted import has stored the part.</summary>
    StoredEarlier,
}

/// <summary>
/// Lines of one key that are stored at once. A key of several parts has a <i>mark</i> until its last part: a key with the number of stored parts
/// and a hash of their commands. So a repeated import tells its own half-written key from the application's, and continues it.
/// </summary>
/// <param name="head">The first line of the key.</param>
internal sealed class ImportPart(ImportLine head)
{
    public const int MaxCommands = 500, MaxBytes = 256 << 10;

    private ulong _hash;

    public ImportLine Head => head;

    /// <summary>Number of earlier parts of the key.</summary>
    public int Number { get; private init; }

    public bool IsLast { get; set; }

    public List<(long Line, byte[] Command)> Commands { get; } = [];

    public long LastLine { get; private set; }

    public int Bytes { get; private set; }

    public bool IsFull => Commands.Count >= MaxCommands || Bytes >= MaxBytes;

    public PartOutcome Outcome { get; set; }

    /// <summary>The key of the mark, which has the hash tag of the key; null for a string.</summary>
    public byte[]? MarkKey => head.Kind == LineKind.Value ? null
        : field ??= [.. "~import/"u8, .. head.StoredKeys[0].Take(CommandLimits.NameCeiling)];

    /// <summary>The mark that the store has before this part; null if it has none.</summary>
    public byte[]? StoredMark { get; set; }

    /// <summary>The mark after this part.</summary>
    public byte[] Mark => Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{Number + 1} {_hash:x16}"));

    public void Add(ImportLine line, long firstLine, long lastLine)
    {
        LastLine = lastLine;
        foreach (var command in line.Commands)
        {
            Commands.Add((firstLine, command));
            Bytes += command.Length;
            _hash = XxHash3.HashToUInt64(command, unchecked((long)_hash));
        }
    }

    /// <summary>Returns the next part of the key. This one must be done.</summary>
    public ImportPart CreateNext()
    {
        var isAtMark = Outcome == PartOutcome.Stored || (Outcome == PartOutcome.StoredEarlier && Mark.AsSpan().SequenceEqual(StoredMark));
        return new(head)
        {
            Number = Number + 1, _hash = _hash, Outcome = isAtMark ? PartOutcome.Stored : Outcome, StoredMark = isAtMark ? Mark : StoredMark,
        };
    }
}
