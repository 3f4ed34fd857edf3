using System.Globalization;
using System.Text.RegularExpressions;
using RaftKv.Engine;

namespace RaftKv.Hosting.Settings;

/// <summary>Finds valid times and sizes that were probably meant in another way. Released spellings cannot be refused.</summary>
internal static partial class QuantityWarning
{
    /// <summary>Returns a warning that names the setting; null if the text is unambiguous, or no time or size.</summary>
    public static string? Of(string name, string text) => Sentence(name, text,
        CapitalM().IsMatch(text) ? "M means minutes, not months; write min for minutes, or days such as 90d"
        : Bits().IsMatch(text) ? "the unit means bytes, not bits; write it with a capital B"
        : Thousands().IsMatch(text) ? "the point begins a fraction; write thousands without a separator"
        : null);

    /// <summary>Like <see cref="Of(string, string)"/>, for an option whose text was read as <paramref name="value"/>.</summary>
    public static string? Of(string name, string text, object value, SettingAttribute declared) => Of(name, text) ?? Sentence(name, text,
        value is TimeSpan time && ClockTime().IsMatch(text) ? $".NET reads that as {QuantityText.OfTime(time)}; write a unit, such as 5min or 48h"
        : decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) && number > 0 && number < declared.NeedsUnitBelow
            ? $"a number without a unit means {(value is TimeSpan ? "seconds; write a unit, such as 90d" : "bytes; write a unit, such as 10MB")}"
        : null);

    private static string? Sentence(string name, string text, string? meaning) =>
        meaning is null ? null : $"{name} is '{PrintableText.Of(text)}': {meaning}";

    /// <summary>Beside hours or seconds, as in 1H30M, the letter is unambiguous.</summary>
    [GeneratedRegex(@"^\s*[0-9.]+\s*M(?![A-Za-z])(?!\s*[0-9.]+\s*[sS])")]
    private static partial Regex CapitalM();

    /// <summary>Units in lower case, as in 100mb, are those of Redis' settings.</summary>
    [GeneratedRegex(@"^\s*[0-9.]+\s*[KMGT]i?b\s*$")]
    private static partial Regex Bits();

    [GeneratedRegex(@"^\s*[1-9][0-9]{0,2}\.[0-9]{3}(?![0-9])")]
    private static partial Regex Thousands();

    /// <summary>05:00 is five hours, and 24:00:00 is 24 days.</summary>
    [GeneratedRegex(@"^\s*([0-9]+|0*(2[4-9]|[3-9][0-9]|[1-9][0-9]{2,}):[0-9]+):[0-9]+\s*$")]
    private static partial Regex ClockTime();
}
