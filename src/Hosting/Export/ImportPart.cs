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
/// Workers can empty a queue or a list, so a complete one has a <see cref="FinalMark"/> until the import ends.
/// </summary>
/// <param name="head">The first line of the key.</param>
internal sealed class ImportPart(ImportLine head)
{
    public const int MaxCommands = 500, MaxBytes = 256 << 10;

    private ulong _hash, _firstHash;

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
    public byte[]? MarkKey => head.Kind == LineKind.Value ? null : field ??= [.. MarkPrefix, .. head.StoredKeys[0].Take(CommandLimits.NameCeiling)];

    /// <summary>The mark that the store has before this part; null if it has none.</summary>
    public byte[]? StoredMark { get; set; }

    /// <summary>The mark after this part.</summary>
    public byte[] Mark => Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{Number + 1} {_hash:x16}"));

    /// <summary>The mark of a complete key. It has the hash of the first part, which decides whether a repeated import stores the key.</summary>
    public byte[] FinalMark => Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"all {_firstHash:x16}"));

    public bool IsQueue => head.Kind == LineKind.Queue;

    /// <summary>True if workers can pop all elements. The mark then tells what was stored, although the key is missing.</summary>
    public bool CanBeEmptied => head.Kind is LineKind.Queue or LineKind.List or LineKind.Set or LineKind.SortedSet;

    /// <summary>True if the last part leaves the <see cref="FinalMark"/>.</summary>
    public bool KeepsMark { get; set; }

    public static byte[] MarkPrefix { get; } = Encoding.UTF8.GetBytes(LibraryKeys.ImportMarks);

    /// <summary>
    /// Sets the outcome from the state of the store. Returns false if the earlier parts are lost. A later part can find another mark, because a
    /// node goes on with the received lines of an interrupted import while the next one runs.
    /// </summary>
    public bool TryDecide(bool keyExists, byte[]? mark, bool overwrites)
    {
        var isBegun = mark is not null && !mark.AsSpan().StartsWith("all "u8) && (keyExists || CanBeEmptied);
        if (Number > 0 && isBegun && mark.AsSpan().SequenceEqual(StoredMark))
            return true;
        var outcome = overwrites ? PartOutcome.Stored : isBegun ? PartOutcome.StoredEarlier
            : keyExists || (CanBeEmptied && FinalMark.AsSpan().SequenceEqual(mark)) ? PartOutcome.Kept : PartOutcome.Stored;
        if (Number > 0 && outcome == PartOutcome.Stored)
            return false;
        (Outcome, StoredMark) = (outcome, mark);
        return true;
    }

    public void Add(ImportLine line, long firstLine, long lastLine)
    {
        LastLine = lastLine;
        foreach (var command in line.Commands)
        {
            Commands.Add((firstLine, command));
            Bytes += command.Length;
            _hash = XxHash3.HashToUInt64(command, unchecked((long)_hash));
        }

        if (Number == 0)
            _firstHash = _hash;
    }

    /// <summary>Returns the next part of the key. This one must be done.</summary>
    public ImportPart CreateNext()
    {
        var isAtMark = Outcome == PartOutcome.Stored || (Outcome == PartOutcome.StoredEarlier && Mark.AsSpan().SequenceEqual(StoredMark));
        return new(head)
        {
            Number = Number + 1, _hash = _hash, _firstHash = _firstHash,
            Outcome = isAtMark ? PartOutcome.Stored : Outcome, StoredMark = isAtMark ? Mark : StoredMark,
        };
    }
}
