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
    /// <returns>False, without any output, if the key holds no collection.</returns>
    /// <exception cref="CommandLineException">A page cannot be read. The output is incomplete then.</exception>
    public static async Task<bool> TryPrintAsync(string endpoint, string path, bool isJson, CancellationToken cancellation)
    {
        for (var after = ""; ;)
        {
            string answer;
            try
            {
                answer = await NodeClient.SendAsync(endpoint, HttpMethod.Get, $"{path}?limit={KeyApi.MaxLimit}{after}", null, cancellation);
            }
            // A node of an earlier version does not know the path.
            catch (CommandLineException e) when (after.Length == 0 && e.Status is StatusCodes.Status409Conflict or StatusCodes.Status404NotFound)
            {
                return false;
            }

            Terminal.RequireReader();
            var page = NodeClient.Print<ElementResponse>(endpoint, answer, isJson, read => Console.Out.Write(LinesOf(read)));
            if (page is not { HasMore: true, Elements: [.., var last] })
                return true;
            var next = NodeClient.After(last.NameBase64 ?? Encoding.UTF8.GetBytes(last.Name ?? throw EndpointError.NotANode(endpoint)));
            // A server that ignores the parameter would send the same page for ever.
            after = next != after ? next : throw EndpointError.NotANode(endpoint);
        }
    }

    private static string LinesOf(ElementResponse page) =>
        string.Concat(page.Elements.Select(e => $"{TextOf(e.Name, e.NameBase64)}\t{TextOf(e.Value, e.ValueBase64)}{Environment.NewLine}"));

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
