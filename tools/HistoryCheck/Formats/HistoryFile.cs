using System.Globalization;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tools.HistoryCheck.Formats;

/// <summary>
/// Reads history files in JSON, as EDN maps, or in Jepsen's log format for registers. The first record determines the format.
/// </summary>
public static class HistoryFile
{
    /// <summary>Reads a file.</summary>
    /// <exception cref="InvalidDataException">A line is invalid. The message names it.</exception>
    public static History Read(string path)
    {
        var records = HistoryText.Split(File.ReadAllText(path));
        return History.From(
            records is [var first, ..] && EdnHistory.Recognizes(first.Text) ? EdnHistory.Read(records)
            : records.Take(100).Any(r => JepsenLog.Recognizes(r.Text)) ? JepsenLog.Read(records)
            : JsonHistoryReader.Read(records));
    }

    /// <summary>Parses the number of a process.</summary>
    /// <exception cref="InvalidDataException">The text is not a number, or the number is too large.</exception>
    internal static long ParseProcess(string digits, int line) =>
        long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out var process)
        ? process
        : throw new InvalidDataException($"line {line}: the process {digits} is no number from 0 to {long.MaxValue}");
}
