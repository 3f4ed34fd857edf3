using System.Net;
using System.Net.Sockets;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>
/// Parses addresses of the command line: where to listen (HOST:PORT, a wildcard, or none), and which node to contact.
/// </summary>
internal static class ListenAddress
{
    public const string None = "none";

    /// <summary>Beginning of an endpoint with TLS.</summary>
    public const string Https = "https://";

    /// <summary>True for the text that switches a port off.</summary>
    public static bool IsNone(string text) => text.Trim().Equals(None, StringComparison.OrdinalIgnoreCase);

    /// <summary>Returns the address in a text; null for none.</summary>
    /// <param name="option">Name of the flag or field in messages.</param>
    /// <exception cref="CommandLineException">The text is not an address.</exception>
    public static HostPort? Read(string option, string text) =>
        IsNone(text) ? null
        : HostPort.TryParse(text, AddressUse.ListenForClients, out var address, out var problem) ? address
        : throw CommandLineException.Usage($"{option}: {problem} (or {None})");

    /// <summary>Like <see cref="Read"/>, but resolves a host name to its first address.</summary>
    /// <exception cref="CommandLineException">The text is not an address, or the name is unknown.</exception>
    public static IPEndPoint? Parse(string option, string text)
    {
        if (Read(option, text) is not { } address)
            return null;
        try
        {
            return address.ResolveAsync(CancellationToken.None).AsTask().GetAwaiter().GetResult();
        }
        catch (SocketException e)
        {
            throw CommandLineException.Usage($"{option}: the host of '{address}' cannot be resolved: {e.Message}");
        }
    }

    /// <summary>Returns the address of a node as HOST:PORT for HTTP, and as https://HOST:PORT for HTTPS. A path can follow.</summary>
    /// <exception cref="CommandLineException">The text is not an address.</exception>
    public static string ParseEndpoint(string text)
    {
        // Commands that accept several nodes split the list first.
        if (text.Contains(',', StringComparison.Ordinal))
            throw CommandLineException.Usage($"--endpoint: '{text}' contains several nodes, but this command accepts only one");
        var (server, path) = SplitPath(text);
        if (!HostPort.TryParse(server, AddressUse.Ask, out var address, out var problem))
            throw CommandLineException.Usage($"--endpoint: {problem}");
        if (!Uri.TryCreate($"http://{address}/", UriKind.Absolute, out _))
            throw CommandLineException.Usage($"--endpoint: '{address}' is not a valid HTTP address");
        return text.StartsWith(Https, StringComparison.OrdinalIgnoreCase) ? $"{Https}{address}{path}" : $"{address}{path}";
    }

    /// <summary>Splits off the path at which an application has mapped the routes. A URL with a path has the default port of its scheme.</summary>
    private static (string Server, string Path) SplitPath(string text)
    {
        var host = text.IndexOf("://", StringComparison.Ordinal) is var scheme and >= 0 ? scheme + "://".Length : 0;
        var slash = text.IndexOf('/', host);
        if (slash < 0 || text[slash..].TrimEnd('/') is not { Length: > 0 } path)
            return (text, "");
        if (path.Any(c => c is '?' or '#' or ':' or '\\' || char.IsWhiteSpace(c) || char.IsControl(c)))
            throw CommandLineException.Usage("--endpoint: the address must end with the prefix of MapRaftKv, as in https://HOST/raftkv");
        var server = text[..slash];
        var lacksPort = host > 0 && (server.EndsWith(']') || server.LastIndexOf(':') < host);
        return (lacksPort ? $"{server}:{(text.StartsWith(Https, StringComparison.OrdinalIgnoreCase) ? 443 : 80)}" : server, path);
    }

    /// <summary>True if a result of <see cref="ParseEndpoint"/> has a path, as the routes in an application do.</summary>
    public static bool HasPath(string endpoint) => SplitPath(endpoint).Path.Length > 0;

    /// <summary>Returns the address at which clients on this machine reach a listener.</summary>
    public static IPEndPoint ToLocalAddress(IPEndPoint listening) =>
        listening.Address.Equals(IPAddress.Any) || listening.Address.Equals(IPAddress.IPv6Any) ? new IPEndPoint(IPAddress.Loopback, listening.Port)
        : listening;
}
