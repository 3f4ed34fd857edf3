using System.Globalization;
using RaftKv.Engine;

namespace RaftKv.Hosting.Settings;

/// <summary>Reads the values of options from texts: flags, environment variables and configurations.</summary>
internal static class SettingText
{
    /// <summary>True if <see cref="TryRead"/> reads values of the type. An option of another type takes its text as it is.</summary>
    public static bool IsQuantity(Type type) => type == typeof(bool) || type == typeof(TimeSpan) || type == typeof(int) || type == typeof(long)
        || type == typeof(DateTimeOffset?);

    /// <summary>Returns the value in a text; null if the text has no value of the type.</summary>
    /// <param name="type">Type of the option.</param>
    /// <param name="unit">Unit of the option.</param>
    /// <param name="timeUnit">Unit of a time that is a mere number. With zero, such a time is refused.</param>
    /// <param name="text">The text.</param>
    /// <param name="allowed">Describes the allowed texts.</param>
    public static object? TryRead(Type type, SettingUnit unit, TimeSpan timeUnit, string text, out string allowed)
    {
        if (type == typeof(bool))
        {
            allowed = "true or false";
            return ReadFlag(text.Trim());
        }

        if (type == typeof(TimeSpan))
        {
            allowed = Quantity.Times(timeUnit);
            return Quantity.TryReadTime(text, timeUnit, out var time) ? time : null;
        }

        if (type == typeof(DateTimeOffset?))
        {
            allowed = $"a time like {TimeText.Examples}";
            return TimeText.TryRead(text, Ambient.Time.GetUtcNow());
        }

        long number;
        if (unit == SettingUnit.Bytes)
        {
            allowed = Quantity.Sizes;
            if (!Quantity.TryReadBytes(text, out number))
                return null;
        }
        else
        {
            allowed = "a whole number";
            if (ReadNumber(text) is not { } read)
                return null;
            number = read;
        }

        if (type == typeof(long))
            return number;
        allowed = $"at most {int.MaxValue}";
        return number is >= int.MinValue and <= int.MaxValue ? (int)number : null;
    }

    private static bool? ReadFlag(string text) => text.ToLowerInvariant() switch
    {
        "true" or "yes" or "on" => true,
        "false" or "no" or "off" => false,
        _ => null,
    };

    private static long? ReadNumber(string text) =>
        decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var exact)
            && exact == decimal.Truncate(exact)
            && exact is >= long.MinValue and <= long.MaxValue
            ? (long)exact : null;
}
