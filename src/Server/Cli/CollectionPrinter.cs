using System.Text;
using RaftKv.Engine;
using RaftKv.Server.Http;

namespace RaftKv.Server.Cli;

/// <summary>Prints a collection page by page, so that its size does not matter.</summary>
internal static class CollectionPrinter
{
    private const string Base64 = "base64:";

    /// <summary>Prints a line with name, tab and value for each element, or the JSON of each page as a line.</summary>
    /// <param name="path">Path of the collection's elements.</param>
    /// <exception cref="CommandLineException">A page cannot be read. The output is incomplete then.</exception>
    public static async Task PrintAsync(string endpoint, string path, bool isJson, CancellationToken cancellation)
    {
        for (var after = ""; ;)
        {
            var answer = await NodeClient.SendAsync(endpoint, HttpMethod.Get, $"{path}?limit={KeyApi.MaxLimit}{after}", null, cancellation);
            Terminal.RequireReader();
            var page = NodeClient.Print<ElementResponse>(endpoint, answer, isJson, Print);
            if (page is not { HasMore: true, Elements: [.., var last] })
                return;
            var next = NodeClient.After(last.NameBase64 ?? Encoding.UTF8.GetBytes(last.Name ?? throw EndpointError.NotANode(endpoint)));
            // A server that ignores the parameter would send the same page for ever.
            after = next != after ? next : throw EndpointError.NotANode(endpoint);
        }
    }

    /// <summary>A pipe or file gets UTF-8, because the encoding of the locale may lack some characters.</summary>
    private static void Print(ElementResponse page)
    {
        var lines = string.Concat(
            page.Elements.Select(e => $"{TextOf(e.Name, e.NameBase64)}\t{TextOf(e.Value, e.ValueBase64)}{Environment.NewLine}"));
        if (Console.IsOutputRedirected)
            Terminal.WriteValue(Encoding.UTF8.GetBytes(lines));
        else
            Console.Out.Write(lines);
    }

    /// <summary>Returns text without tabs and line ends. In a pipe or file nothing is lost: text with a control character is Base64, too.</summary>
    private static string TextOf(string? text, byte[]? bytes)
    {
        if (text is null)
            return Base64 + Convert.ToBase64String(bytes ?? []);
        if (!Console.IsOutputRedirected)
            return PrintableText.Of(text);
        return text.Any(char.IsControl) || text.StartsWith(Base64, StringComparison.Ordinal)
            ? Base64 + Convert.ToBase64String(Encoding.UTF8.GetBytes(text)) : text;
    }
}
