using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Server.Listeners;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

public class LineFormatterTests
{
    [Theory]
    [InlineData("plain text 1+1", "plain text 1+1")]
    [InlineData("Grüße, 日本, שלום 🎉", "Grüße, 日本, שלום 🎉")]
    [InlineData("\u001b[31mred\u001b[0m", "\uFFFD[31mred\uFFFD[0m")]
    [InlineData("a\u202Etxt.exe", "a\uFFFDtxt.exe")]
    [InlineData("a\u2066b\u200Fc\u061Cd", "a\uFFFDb\uFFFDc\uFFFDd")]
    [InlineData("a\u2028b\u2029c\u0085d\0e\u007Ff\u009Bg", "a\uFFFDb\uFFFDc\uFFFDd\uFFFDe\uFFFDf\uFFFDg")]
    public void Text_of_clients_cannot_change_the_surrounding_log(string text, string expected) => Assert.Equal(expected, PrintableText.Of(text));

    /// <summary>An attribute cannot contain such a text.</summary>
    [Fact]
    public void Half_of_a_surrogate_pair_is_replaced() => Assert.Equal("a\uFFFDb", PrintableText.Of($"a{'\ud83c'}b"));

    [Theory]
    [InlineData(7, "[7]")]
    [InlineData(1965361440, "")]
    public void An_entry_is_one_line(int id, string shown)
    {
        using var written = new StringWriter { NewLine = "\n" };
        var entry = new LogEntry<string>(LogLevel.Warning, "Category", new EventId(id), "name\r\n2026-01-01 fake\u2028line\u001b[2J",
            new InvalidOperationException("a\nb"), static (state, _) => state);
        new LineFormatter().Write(entry, null, written);
        Assert.Matches(
            $"^[0-9T:.-]+Z warn: Category{Regex.Escape(shown)} name 2026-01-01 fake line\uFFFD\\[2J System.InvalidOperationException: a b\\n$",
            written.ToString());
    }
}
