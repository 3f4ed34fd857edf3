using System.Globalization;
using System.Text;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.WebUtilities;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Parameters of a request for keys. Keys are bytes, and ASP.NET Core decodes only UTF-8 text, so escaped bytes are read
/// from the request line.
/// </summary>
internal sealed class ByteQuery
{
    /// <summary>Number of slashes before the key: /v1/tenants/NAME/keys/KEY.</summary>
    private const int SlashesBeforeKey = 5;

    private readonly Dictionary<string, byte[]> _values = new(StringComparer.Ordinal);

    /// <summary>Reads the query of a request to a route that describes its parameters.</summary>
    /// <exception cref="ArgumentException">A parameter is unknown or occurs twice.</exception>
    public ByteQuery(HttpContext context)
    {
        var allowed = context.GetEndpoint()!.Metadata.GetRequiredMetadata<RouteDescription>().Parameters
            .Where(p => !p.IsHeader).Select(p => p.Name).ToList();
        foreach (var parameter in new QueryStringEnumerable(context.Request.QueryString.Value))
        {
            var name = parameter.DecodeName().ToString();
            if (!allowed.Contains(name))
                throw new ArgumentException(
                    $"The parameter '{name}' is unknown; allowed: {(allowed.Count == 0 ? "none" : string.Join(", ", allowed))}.");
            if (!_values.TryAdd(name, Unescape(parameter.EncodedValue.ToString().Replace('+', ' '))))
                throw new ArgumentException($"The parameter '{name}' occurs twice.");
        }
    }

    /// <summary>Returns the key in the path of a request. It may contain slashes, escaped or not.</summary>
    /// <param name="segment">The part of the route before the key.</param>
    /// <exception cref="ArgumentException">The path has no key.</exception>
    public static byte[] KeyOf(HttpContext context, string segment = "keys") => RestOfPath(context) is { Length: > 0 } key ? Unescape(key)
        : throw new ArgumentException($"The path must end with a key: /v1/tenants/NAME/{segment}/KEY.");

    /// <summary>Returns a name that stands in the place of a key, up to the next slash that is not escaped.</summary>
    public static byte[] NameOf(HttpContext context) => Unescape(RestOfPath(context).Split('/')[0]);

    /// <summary>Returns a parameter; null if the request does not have it.</summary>
    public byte[]? BytesOf(string name) => _values.GetValueOrDefault(name);

    /// <summary>Returns a number from 1; null if the request does not have it.</summary>
    /// <exception cref="ArgumentException">The value is not possible.</exception>
    public long? NumberOf(string name, long max) =>
        BytesOf(name) is not { } value ? null
        : long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= 1 && number <= max ? number
        : throw new ArgumentException($"The parameter '{name}' is '{Encoding.UTF8.GetString(value)}'; it must be 1 to {max}.");

    /// <summary>True if a parameter is <c>true</c>, false if it is <c>false</c> or missing.</summary>
    /// <exception cref="ArgumentException">The value is not possible.</exception>
    public bool IsTrue(string name) => BytesOf(name) is { } value
        && (value.AsSpan().SequenceEqual("true"u8)
            || (value.AsSpan().SequenceEqual("false"u8) ? false
                : throw new ArgumentException($"The parameter '{name}' is '{Encoding.UTF8.GetString(value)}'; it must be true or false.")));

    /// <summary>Returns the path from the place of the key, as it was sent.</summary>
    private static string RestOfPath(HttpContext context)
    {
        // In route values, a slash and an escaped slash look the same.
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget.Split('?')[0];
        // The request line may contain the whole URL.
        var start = target.StartsWith('/') ? 0 : target.IndexOf('/', target.IndexOf("://", StringComparison.Ordinal) + "://".Length);
        for (var slashes = 1; slashes < SlashesBeforeKey && start >= 0; slashes++)
            start = target.IndexOf('/', start + 1);
        return start >= 0 ? target[(start + 1)..] : "";
    }

    /// <summary>Decodes percent-encoded text. A request line contains only ASCII characters.</summary>
    private static byte[] Unescape(string text)
    {
        var bytes = new List<byte>(text.Length);
        for (var i = 0; i < text.Length;)
            bytes.Add((byte)Uri.HexUnescape(text, ref i));
        return [.. bytes];
    }
}
