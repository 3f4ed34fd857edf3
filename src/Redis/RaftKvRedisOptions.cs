using RaftKv.Hosting.Settings;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Listeners;

namespace RaftKv.Redis;

/// <summary>Options of the Redis port of an embedded node. They are read once, at the start of the application.</summary>
public sealed class RaftKvRedisOptions
{
    private const long MinClientBytes = 1 << 20;

    /// <summary>
    /// Address for clients without TLS, as HOST:PORT; null for none. Defaults to 127.0.0.1:6379. With port 0 the system chooses a
    /// free one: see <see cref="RaftKvRedisPort.EndPoint"/>.
    /// </summary>
    public string? Address { get; set; } = "127.0.0.1:6379";

    /// <summary>Address for clients with TLS, as HOST:PORT. Defaults to null, for none. <see cref="Address"/> stays open beside it.</summary>
    public string? TlsAddress { get; set; }

    /// <summary>
    /// PEM file with the certificate for <see cref="TlsAddress"/>, and the authorities between it and its root. If the files are replaced, new
    /// connections use the new certificate after at most 10 s.
    /// </summary>
    public string? TlsCert { get; set; }

    /// <summary>PEM file with the key of <see cref="TlsCert"/>.</summary>
    public string? TlsKey { get; set; }

    /// <summary>
    /// True if every client needs a token of its tenant, from <see cref="Hosting.Tenants.TenantDirectory.CreateTokenAsync(string,
    /// CancellationToken)"/>. Defaults to false: any client can read, change and delete the keys of the default tenant.
    /// </summary>
    public bool RequireToken { get; set; }

    /// <summary>True to refuse EVAL, its variants and SCRIPT LOAD, so that no client runs Lua in this process. Defaults to false.</summary>
    public bool DisableScripts { get; set; }

    /// <summary>
    /// Maximum number of connections at both addresses together. Defaults to 1,000. The port never takes more than a quarter of the files and
    /// sockets that the process may open beside those of .NET and the node, unless that is less than 8. Clients that have not signed in,
    /// and administrators, have 8 to 128 further connections.
    /// </summary>
    public int MaxClients { get; set; } = 1000;

    /// <summary>
    /// Maximum bytes of commands, replies and messages that wait in all connections together; at least 1 MiB. Above it, the connection with the
    /// most is closed. Connections below 64 KiB are not counted. Defaults to null: an eighth of the process' memory, between 256 MiB (or a
    /// quarter, if that is less) and 1 GiB.
    /// </summary>
    public long? MaxClientBytes { get; set; }

    /// <summary>
    /// Enables Redis' keyspace events with these flags, such as <c>KEA</c>, like <c>raftkv serve --notify-keyspace-events</c>. Defaults to null.
    /// </summary>
    public string? NotifyKeyspaceEvents { get; set; }

    /// <summary>Time for the clients when the port of a working node closes. Tests raise it.</summary>
    internal TimeSpan DrainTime { get; set; } = RespListeners.DrainTime;

    /// <summary>Returns both addresses, after a check of all options.</summary>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    internal (HostPort? Plain, HostPort? Tls) Validate()
    {
        Require(Address is not null || TlsAddress is not null, nameof(Address), $"is missing, and so is {nameof(TlsAddress)}");
        Require(TlsAddress is null || !string.IsNullOrEmpty(TlsCert), nameof(TlsCert), "is missing: the PEM file with the certificate for clients");
        Require(TlsAddress is null || !string.IsNullOrEmpty(TlsKey), nameof(TlsKey), "is missing: the PEM file with the key of the certificate");
        Require(TlsAddress is not null || string.IsNullOrEmpty(TlsCert + TlsKey), nameof(TlsAddress), "is missing: only it uses the certificate");
        Require(MaxClients > 0, nameof(MaxClients), "must be at least 1");
        Require(MaxClientBytes is null or >= MinClientBytes, nameof(MaxClientBytes), "must be at least 1 MiB");
        Require(NotifyKeyspaceEvents is null || (NotifyKeyspaceEvents.Length > 0 && KeyEventSetting.Parse(NotifyKeyspaceEvents) is not null),
            nameof(NotifyKeyspaceEvents), $"must be null, or some of {KeyEventSetting.Flags}");
        return (Parse(Address, nameof(Address)), Parse(TlsAddress, nameof(TlsAddress)));
    }

    private static HostPort? Parse(string? text, string option)
    {
        if (text is null)
            return null;
        Require(HostPort.TryParse(text, AddressUse.ListenForClients, out var address, out var problem), option, $"is wrong: {problem}");
        return address;
    }

    private static void Require(bool isAllowed, string option, string problem)
    {
        if (!isAllowed)
            throw new ArgumentException($"{option} of the Redis port {problem}.");
    }
}
