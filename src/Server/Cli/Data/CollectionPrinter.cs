using System.Globalization;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;

namespace RaftKv.Server.Cli;

/// <summary>Prints a collection page by page, so that its size does not matter.</summary>
internal static class CollectionPrinter
{
    private const string Base64 = "base64:";

    /// <summary>Prints a line for each element, with tabs between its parts, or the JSON of each page as a line.</summary>
    /// <param name="path">Path of the collection's elements.</param>
    /// <returns>False if the key is no collection, such as a lock, or the node is too old to know the path.</returns>
    /// <exception cref="CommandLineException">A page cannot be read. The output is incomplete then.</exception>
    public static async Task<bool> TryPrintAsync(string endpoint, string path, bool isJson, CancellationToken cancellation)
    {
        var (revision, isWarned) = ((ulong?)null, false);
        for (var after = ""; ;)
        {
            string answer;
            try
            {
                answer = await NodeClient.GetPageAsync(endpoint, $"{path}?limit={KeyApi.MaxLimit}{after}", isLater: true, cancellation);
            }
            catch (CommandLineException e) when (revision is null && e is { Status: >= 400 and < 500, IsTransient: false })
            {
                return false;
            }

            Terminal.RequireReader();
            var page = NodeClient.Print<ElementResponse>(endpoint, answer, isJson, Print);
            revision ??= page.Revision;
            if (page.Revision != revision && !isWarned)
            {
                await Console.Error.WriteLineAsync(
                    "raftkv: the collection changed between two pages; elements may be missing or repeated", CancellationToken.None);
                isWarned = true;
            }

            if (page.Next is null)
                return true;
            var next = $"&after={Uri.EscapeDataString(page.Next)}";
            // A server that ignores the parameter would send the same page for ever.
            after = next != after ? next : throw EndpointError.NotANode(endpoint);
        }
    }

    private static void Print(ElementResponse page) => PrintRows(page.Elements.Select(PartsOf));

    /// <summary>Prints the parts that are not null. A pipe or file gets UTF-8, because the encoding of the locale may lack some characters.</summary>
    public static void PrintRows(IEnumerable<string?[]> rows)
    {
        var lines = string.Concat(rows.Select(parts => string.Join('\t', parts.OfType<string>()) + Environment.NewLine));
        if (Console.IsOutputRedirected)
            Terminal.WriteValue(Encoding.UTF8.GetBytes(lines));
        else
            Console.Out.Write(lines);
    }

    /// <summary>Returns null for each part that the element does not have.</summary>
    private static string?[] PartsOf(ElementDescription element) =>
    [
        element.Index?.ToString(CultureInfo.InvariantCulture), TextOf(element.Name, element.NameBase64), TextOf(element.Score, null),
        TextOf(element.Value, element.ValueBase64),
        .. (element.Fields ?? []).SelectMany(f => new[] { TextOf(f.Name, f.NameBase64), TextOf(f.Value, f.ValueBase64) }),
    ];

    /// <summary>Returns text without tabs and line ends. In a pipe or file nothing is lost: text with a control character is Base64, too.</summary>
    public static string? TextOf(string? text, byte[]? bytes)
    {
        if (text is null)
            return bytes is null ? null : Base64 + Convert.ToBase64String(bytes);
        if (!Console.IsOutputRedirected)
            return PrintableText.Of(text);
        return text.Any(char.IsControl) || text.StartsWith(Base64, StringComparison.Ordinal)
            ? Base64 + Convert.ToBase64String(Encoding.UTF8.GetBytes(text)) : text;
    }
}
