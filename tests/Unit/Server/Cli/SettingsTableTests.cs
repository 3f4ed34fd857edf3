using System.Text.RegularExpressions;
using System.Xml.Linq;
using RaftKv.Hosting;
using RaftKv.Server.Cli;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>The manual and the documentation of the API say the same of a setting as its declaration.</summary>
public partial class SettingsTableTests
{
    private const string Page = "docs/guide/settings.md";
    private const string Begin = "<!-- settings: begin -->\n";
    private const string End = "<!-- settings: end -->";

    [Fact]
    public void The_manual_has_the_table_of_all_settings()
    {
        var text = SourceTree.Read(Page);
        var table = string.Concat(Setting.All.Select(Row)
            .Prepend("| field of the file | `RaftKvOptions` | default | allowed | meaning |\n|---|---|---|---|---|\n"));
        var begin = text.IndexOf(Begin, StringComparison.Ordinal) + Begin.Length;
        var found = begin < Begin.Length ? "" : text[begin..text.IndexOf(End, begin, StringComparison.Ordinal)];
        Assert.True(found == table, $"{Page} needs this text between '{Begin.Trim()}' and '{End}':\n{table}");
    }

    /// <summary>
    /// Custom commands are code, which no file can contain. The master key has a variable only: arguments can be read by every user of the
    /// machine.
    /// </summary>
    [Fact]
    public void Every_option_of_a_node_is_a_setting_of_serve() =>
        Assert.Equal(
            typeof(RaftKvOptions).GetProperties().Select(p => p.Name)
                .Where(name => name is not (nameof(RaftKvOptions.Commands) or nameof(RaftKvOptions.MasterKey) or "BackupStores")).Order(),
            Setting.All.Where(IsOption).Select(s => s.Property).Order());

    [Fact]
    public void The_summary_of_an_option_begins_with_its_declaration()
    {
        var documented = XDocument.Load(Path.ChangeExtension(typeof(RaftKvOptions).Assembly.Location, ".xml")).Descendants("member")
            .ToDictionary(m => m.Attribute("name")!.Value, m => Spaces().Replace(m.Element("summary")?.Value ?? "", " ").Trim());
        foreach (var setting in Setting.All.Where(IsOption))
        {
            var expected = $"{setting.Description}. Defaults to {setting.Default ?? setting.EmbeddedDefault}.";
            Assert.StartsWith(setting.Range is { } range ? $"{expected} Allowed: {range}." : expected,
                documented[$"P:{typeof(RaftKvOptions).FullName}.{setting.Property}"], StringComparison.Ordinal);
        }
    }

    private static string Row(Setting setting)
    {
        var option = IsOption(setting) ? $"`{setting.Property}`" : "";
        var need = setting.Property == nameof(RaftKvOptions.Members) ? "required without `join`" : "required";
        var value = setting.Default ?? $"{need}; embedded: {setting.EmbeddedDefault}";
        return $"| `{setting.Key}` | {option} | {value} | {setting.Range} | {setting.Description} |\n";
    }

    private static bool IsOption(Setting setting) => typeof(RaftKvOptions).GetProperty(setting.Property) is not null;

    [GeneratedRegex(@"\s+")]
    private static partial Regex Spaces();
}
