using System.Globalization;
using RaftKv.Engine;

namespace RaftKv.Server.Cli.Tables;

/// <summary>A cell of a <see cref="TextTable"/>. Text converts to a cell with names.</summary>
/// <param name="Text">Text for scripts. Released texts do not change.</param>
/// <param name="Fit">How the cell fits into a narrow column of a terminal.</param>
internal readonly record struct Cell(string Text, Fit Fit = Fit.Shorten)
{
    /// <summary>Text in a terminal; the same text by default.</summary>
    public string Shown { get => field ?? Text; init; }

    public Tone Tone { get; init; }

    public static implicit operator Cell(string text) => new(text);

    /// <summary>A number, with separators in a terminal.</summary>
    public static Cell Number(long number) => new(Digits(number), Fit.Number) { Shown = number.ToString("N0", CultureInfo.InvariantCulture) };

    public static Cell Number(ulong number) =>
        new(number.ToString(CultureInfo.InvariantCulture), Fit.Number) { Shown = number.ToString("N0", CultureInfo.InvariantCulture) };

    /// <summary>A number of bytes, with three digits and a unit in a terminal.</summary>
    public static Cell Bytes(long bytes) => new(Digits(bytes), Fit.Number) { Shown = ShortBytes(bytes) };

    /// <summary>A short word.</summary>
    public static Cell State(string word, Tone tone = Tone.Usual) => new(word, Fit.Whole) { Tone = tone };

    /// <summary>A time in UTC.</summary>
    public static Cell Time(DateTimeOffset? time) => new(time?.ToString("u", CultureInfo.InvariantCulture) ?? "", Fit.Whole);

    /// <summary>Numbers of groups. A terminal shows 1 2 3 5 as 1-3 5.</summary>
    public static Cell Numbers(IReadOnlyList<uint> numbers)
    {
        List<string> ranges = [];
        foreach (var (first, last) in RangesOf([.. numbers.Distinct().Order()]))
            ranges.Add(first == last ? Digits(first) : $"{Digits(first)}-{Digits(last)}");
        return new(string.Join(' ', numbers)) { Shown = string.Join(' ', ranges) };
    }

    /// <inheritdoc cref="SizeText.Of"/>
    public static string ShortBytes(long bytes) => SizeText.Of(bytes);

    private static IEnumerable<(uint First, uint Last)> RangesOf(List<uint> sorted)
    {
        for (var i = 0; i < sorted.Count; i++)
        {
            var first = sorted[i];
            while (i + 1 < sorted.Count && sorted[i + 1] == sorted[i] + 1)
                i++;
            yield return (first, sorted[i]);
        }
    }

    private static string Digits(long number) => number.ToString(CultureInfo.InvariantCulture);
}

/// <summary>How a cell fits into a narrow column.</summary>
internal enum Fit
{
    /// <summary>Its words stand on several lines, and long words lose their middle.</summary>
    Shorten,

    /// <summary>Its text stands on several lines and loses nothing.</summary>
    Wrap,

    /// <summary>The column is at least as wide as the text.</summary>
    Whole,

    /// <summary>Like <see cref="Whole"/>, and on the right side of the column.</summary>
    Number,
}

/// <summary>Colour of a text.</summary>
internal enum Tone
{
    Usual,
    Good,
    Warning,
    Bad,

    /// <summary>A heading.</summary>
    Strong,
}
