using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Exports and imports as text.</summary>
internal static partial class ExportDriver
{
    public static void Patient(RaftKvOptions options) => options.RequestTimeout = TimeSpan.FromMinutes(1);

    public static Task<ImportReport> ImportAsync(
        this RaftKvNode node, IEnumerable<string> lines, string tenant = "default", bool overwrite = false) =>
        node.ImportAsync(new MemoryStream(Encoding.UTF8.GetBytes(string.Join('\n', lines))), new() { Tenant = tenant, Overwrite = overwrite });

    public static Task<string[]> ExportAsync(this RaftKvNode node, string tenant = "default", string? prefix = null) =>
        LinesOfAsync(into => node.ExportAsync(into, new() { Tenant = tenant, Prefix = prefix }));

    /// <summary>Returns the lines between the first and the last.</summary>
    public static async Task<string[]> LinesOfAsync(Func<Stream, Task> export)
    {
        using var output = new MemoryStream();
        await export(output);
        var lines = Encoding.UTF8.GetString(output.ToArray()).Split('\n');
        Assert.Equal(("export", "end", ""), (Field(lines[0], "kind"), Field(lines[^2], "kind"), lines[^1]));
        return lines[1..^2];
    }

    public static string? Field(string line, string name) => JsonElement.Parse(line).TryGetProperty(name, out var field) ? field.ToString() : null;

    /// <summary>Compares lines in any order of the keys. The times of two groups can differ a little.</summary>
    public static void AssertSame(IEnumerable<string> expected, IEnumerable<string> actual)
    {
        var (left, right) = (Sorted(expected), Sorted(actual));
        Assert.Equal(left.Select(line => Date.Replace(line, "")), right.Select(line => Date.Replace(line, "")));
        Assert.All(DatesOf(left).Zip(DatesOf(right)), pair => Assert.Equal(pair.First, pair.Second, TimeSpan.FromMinutes(1)));

        static List<string> Sorted(IEnumerable<string> lines) =>
            [.. lines.OrderBy(line => $"{Field(line, "database")} {Field(line, "key")} {Field(line, "keyBase64")}", StringComparer.Ordinal)];

        static IEnumerable<DateTimeOffset> DatesOf(List<string> lines) =>
            lines.SelectMany(line => Date.Matches(line)).Select(date => DateTimeOffset.Parse(date.Value, CultureInfo.InvariantCulture));
    }

    [GeneratedRegex("""(?<=At":")[^"]+""")]
    private static partial Regex Date { get; }
}
