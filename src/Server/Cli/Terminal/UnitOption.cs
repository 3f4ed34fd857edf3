using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Options for numbers with a unit: --max-bytes 1GB, --ttl 5m.</summary>
internal static class UnitOption
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    public static Option<long?> Bytes(string name, string description) => new(name)
    {
        Description = description,
        HelpName = "N",
        CustomParser = result => TextOf(result) is var text
            && long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var bytes)
            || Quantity.TryReadBytes(text, out bytes) ? bytes : Refuse(result, name, text, Quantity.Sizes),
    };

    public static Option<int?> Seconds(string name, string description) => new(name)
    {
        Description = description,
        HelpName = "S",
        CustomParser = result => TextOf(result) is var text
            && int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var seconds) ? seconds
            : Quantity.TryReadTime(text, Second, out var time) && time.Ticks % TimeSpan.TicksPerSecond == 0 && time.TotalSeconds <= int.MaxValue
            ? (int)time.TotalSeconds : (int?)Refuse(result, name, text, "a number of seconds, or one with a unit, such as 30s or 5m"),
    };

    private static string TextOf(ArgumentResult result) => result.Tokens is [var token] ? token.Value : "";

    private static long? Refuse(ArgumentResult result, string name, string text, string allowed)
    {
        result.AddError($"{name} is '{Terminal.Printable(text)}'; allowed: {allowed}");
        return null;
    }
}
