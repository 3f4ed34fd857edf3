using System.Globalization;
using System.Net;
using System.Net.Sockets;
using RaftKv.Engine;

namespace RaftKv.Hosting.Settings;

/// <summary>Use of an address. It decides which addresses are allowed.</summary>
internal enum AddressUse
{
    /// <summary>Other nodes connect to the address: no wildcard, no port 0.</summary>
    Advertise,

    /// <summary>Address of a node without peers: no wildcard, and port 0 for any free port.</summary>
    AdvertiseAlone,

    /// <summary>A node listens at the address for its peers, which must know the port: wildcards, but no port 0.</summary>
    ListenForPeers,

    /// <summary>A node listens there for clients: wildcards, and port 0 for any free port.</summary>
    ListenForClients,

    /// <summary>A client sends requests to the address. A leading http:// or https:// and a trailing slash are allowed.</summary>
    Ask,
}

/// <summary>
/// A host and a port: name:7001, 10.0.0.1:7001 or [::1]:7001. Addresses to listen at can also be 0.0.0.0:7001, [::]:7001
/// and *:7001. All flags, files and options use this parser.
/// </summary>
/// <remarks>
/// Invariant: the host is an IP address, a name that DNS can resolve, or the wildcard *. Parsing never throws:
/// <c>ConfigurationFuzzTests</c>.
/// </remarks>
internal readonly record struct HostPort(string Host, int Port)
{
    private const string Wildcard = "*";

    // RFC 1035, 2.3.4.
    private const int MaxNameLength = 253;
    private const int MaxLabelLength = 63;
    private const int MaxShown = 60;

    private static readonly string[] Schemes = ["http://", "https://"];

    /// <summary>
    /// IP address of the host; null for a name. The wildcard * is the IPv6 wildcard, which includes IPv4, if the machine
    /// has IPv6.
    /// </summary>
    public IPAddress? Address =>
        Host == Wildcard ? (Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any) : IPAddress.TryParse(Host, out var address) ? address : null;

    /// <summary>True if the host stands for all addresses of a machine.</summary>
    public bool IsWildcard =>
        Address is { } address && (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any) || address.Equals(IPAddress.Any.MapToIPv6()));

    /// <summary>True if the host is this machine and no other can connect to the address.</summary>
    public bool IsLoopback =>
        Address is { } address ? IPAddress.IsLoopback(address) : string.Equals(Host, "localhost", StringComparison.OrdinalIgnoreCase);

    /// <summary>Parses an address. <paramref name="problem"/> is a clause that names the allowed values.</summary>
    public static bool TryParse(string? text, AddressUse use, out HostPort address, out string problem)
    {
        address = default;
        text ??= "";
        var body = text;
        if (use == AddressUse.Ask)
        {
            if (Array.Find(Schemes, s => body.StartsWith(s, StringComparison.OrdinalIgnoreCase)) is { } scheme)
                body = body[scheme.Length..];
            if (body.EndsWith('/'))
                body = body[..^1];
        }

        var colon = body.LastIndexOf(':');
        if (colon <= 0 || body.Any(c => char.IsControl(c) || char.IsWhiteSpace(c)))
            return Fail(out problem, $"{Show(text)} is no address of the form HOST:PORT");
        var lowest = use is AddressUse.ListenForClients or AddressUse.AdvertiseAlone ? 0 : 1;
        if (!int.TryParse(body.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            || port < lowest
            || port > IPEndPoint.MaxPort)
            return Fail(out problem, $"{Show(text)} is no address of the form HOST:PORT with a port from {lowest} to {IPEndPoint.MaxPort}");

        var host = body[..colon];
        if (HostProblem(host) is { } wrong)
            return Fail(out problem, $"the host of {Show(text)} {wrong}");
        var parsed = new HostPort(host.StartsWith('[') ? host[1..^1] : host, port);
        if (parsed.IsWildcard && use is AddressUse.Advertise or AddressUse.AdvertiseAlone or AddressUse.Ask)
            return Fail(out problem, $"{Show(text)} is a wildcard, to which nothing can connect; use a name or an address of the machine");
        if (use == AddressUse.Ask && host.IndexOf('%', StringComparison.Ordinal) is > 0 and var zone && host.AsSpan(zone).Contains(':'))
            return Fail(out problem, $"the zone of {Show(text)} has a colon, which a URL cannot have; use the number of the interface");
        (address, problem) = (parsed, "");
        return true;
    }

    /// <summary>Returns the address to listen at. A name stands for its first address only.</summary>
    /// <exception cref="SocketException">The name cannot be resolved.</exception>
    public async ValueTask<IPEndPoint> ResolveAsync(CancellationToken cancellationToken)
    {
        if (Address is { } address)
            return new IPEndPoint(address, Port);
        var addresses = Ambient.FindSimulatedAddresses(Host) ?? await Dns.GetHostAddressesAsync(Host, cancellationToken);
        return addresses.Length > 0 ? new IPEndPoint(addresses[0], Port) : throw new SocketException((int)SocketError.HostNotFound);
    }

    /// <summary>Returns the address to connect to. A name stands for all its addresses.</summary>
    public EndPoint ToEndPoint() => Address is { } address ? new IPEndPoint(address, Port) : new DnsEndPoint(Host, Port);

    /// <summary>True if both addresses are the same: names without letter case, IP addresses by value.</summary>
    public bool IsSame(HostPort other) =>
        Port == other.Port
            && (Address is { } address ? address.Equals(other.Address) : string.Equals(Host, other.Host, StringComparison.OrdinalIgnoreCase));

    /// <summary>Returns the address as text, with an IPv6 address in brackets.</summary>
    public override string ToString() =>
        string.Create(CultureInfo.InvariantCulture, $"{(Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]" : Host)}:{Port}");

    private static string? HostProblem(string host)
    {
        if (host == Wildcard)
            return null;
        if (host.StartsWith('[') || host.EndsWith(']'))
            return host.Length > 2
                && host[0] == '['
                && host[^1] == ']'
                && host[1..^1].All(c => char.IsAsciiLetterOrDigit(c) || c is ':' or '.' or '%' or '_' or '-')
                && IPAddress.TryParse(host.AsSpan(1, host.Length - 2), out var six) && six.AddressFamily == AddressFamily.InterNetworkV6
                ? null : "is no IPv6 address";
        if (host.Contains(':', StringComparison.Ordinal))
            return "is no name; an IPv6 address stands in brackets, as in [::1]:7001";
        // Some parts of .NET read a host that ends with a number as an IPv4 address, even in hexadecimal.
        if (host[(host.LastIndexOf('.') + 1)..] is { Length: > 0 } last
            && (last.All(char.IsAsciiDigit) || last.StartsWith("0x", StringComparison.OrdinalIgnoreCase)))
            return IsIPv4(host) ? null : "is no IPv4 address of four numbers from 0 to 255";
        if (host.Length > MaxNameLength)
            return $"has {host.Length} characters, at most {MaxNameLength} are allowed";
        if (!Ascii(host))
            return "has characters beyond A-Z a-z 0-9 - _ and dots; an internationalized name is written in its xn-- form";
        return host.Split('.').All(label => label.Length is >= 1 and <= MaxLabelLength && char.IsAsciiLetterOrDigit(label[0]) && label[^1] != '-')
            ? null : $"has a part between dots that is empty, longer than {MaxLabelLength} characters, or does not begin with a letter or digit";
    }

    private static bool Ascii(string host) => host.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    /// <summary>True for four decimal numbers. IPAddress also accepts shorter and octal forms, which stand for unexpected addresses.</summary>
    private static bool IsIPv4(string host)
    {
        var parts = host.Split('.');
        return parts.Length == 4
            && parts.All(p =>
                p.Length is >= 1 and <= 3
                    && p.All(char.IsAsciiDigit)
                    && (p.Length == 1 || p[0] != '0')
                    && int.Parse(p, CultureInfo.InvariantCulture) <= byte.MaxValue);
    }

    /// <summary>Returns any text in a printable form of limited length.</summary>
    private static string Show(string text)
    {
        var shown = text.Length <= MaxShown ? text : $"{text[..MaxShown]}...";
        return $"'{PrintableText.Of(shown)}'";
    }

    private static bool Fail(out string problem, string sentence)
    {
        problem = sentence;
        return false;
    }
}
