using System.Net;
using System.Net.Sockets;
using RaftKv.Engine;

namespace RaftKv.Hosting.Settings;

/// <summary>
/// The value of <see cref="RaftKvOptions.Join"/>: the address of one member, a list of addresses with commas, or <c>dns:NAME:PORT</c> for all
/// addresses of a name. <c>dns:7001</c> is the address of the host named dns.
/// </summary>
internal sealed class JoinAddresses
{
    private const string DnsPrefix = "dns:";

    private readonly IReadOnlyList<string> _listed;

    private JoinAddresses(IReadOnlyList<string> listed, HostPort? name) => (_listed, Name) = (listed, name);

    /// <summary>The name and port after <c>dns:</c>; null for the other forms.</summary>
    public HostPort? Name { get; }

    /// <summary>True if a new node searches these addresses, and can create a cluster with the nodes there. False for one address.</summary>
    public bool IsSearched => _listed.Count != 1;

    /// <exception cref="ArgumentException">The text has none of the forms.</exception>
    public static JoinAddresses Parse(string text, string option = "Join")
    {
        if (text.StartsWith(DnsPrefix, StringComparison.OrdinalIgnoreCase) && text.LastIndexOf(':') >= DnsPrefix.Length
            && !text.Contains(',', StringComparison.Ordinal))
            return new([], ParseOne(text[DnsPrefix.Length..], option));
        var parts = text.Contains(',', StringComparison.Ordinal) ? text.Split(',', StringSplitOptions.TrimEntries) : [text];
        return new([.. parts.Select(part => ParseOne(part, option).ToString())], null);
    }

    /// <summary>Returns the addresses as HOST:PORT; none while the name cannot be resolved.</summary>
    public async Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken)
    {
        if (Name is not { } name)
            return _listed;
        try
        {
            var addresses = Ambient.FindSimulatedAddresses(name.Host)
                ?? await Dns.GetHostAddressesAsync(name.Host, cancellationToken).ConfigureAwait(false);
            return [.. addresses.Select(a => new HostPort(a.ToString(), name.Port).ToString())];
        }
        catch (SocketException)
        {
            return [];
        }
    }

    private static HostPort ParseOne(string text, string option) => HostPort.TryParse(text, AddressUse.Advertise, out var address, out var problem)
        ? address
        : throw new ArgumentException($"{option}: {problem}.");
}
