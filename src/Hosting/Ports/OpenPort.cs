using System.Net;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Ports;

/// <summary>A port that serves clients on the network without access tokens. The port for .NET clients always requires them.</summary>
/// <param name="Address">The address at which it listens.</param>
/// <param name="Consequence">What these clients can do, and how to prevent it, in words that follow the address.</param>
internal sealed record OpenPort(HostPort Address, string Consequence)
{
    private const string Tenant = "read and change the keys of the default tenant";
    private const string Cluster = "read and change the keys of all tenants, and manage the cluster";

    /// <summary>Applies the rule to a port. A host name other than localhost counts as an address on the network.</summary>
    /// <param name="isHttp">True for HTTP, and false for Redis.</param>
    /// <param name="address">Null for a port that is switched off.</param>
    /// <param name="requiresToken">True if each client needs a token.</param>
    /// <param name="remedy">The step that makes the port require tokens.</param>
    /// <returns>Null if the port is not open.</returns>
    public static OpenPort? Find(bool isHttp, HostPort? address, bool requiresToken, string remedy) =>
        requiresToken || address is not { IsLoopback: false } reachable ? null
        : new(reachable, $"can {(isHttp ? Cluster : Tenant)} without an access token; {remedy}, or listen on 127.0.0.1");

    public static HostPort? AddressOf(IPEndPoint? address) => address is null ? null : new HostPort($"{address.Address}", address.Port);

    public override string ToString() => $"every machine that reaches {Address} {Consequence}";
}
