using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Redis.Channels;
using RaftKv.Server.Cli.Texts;
using RaftKv.Server.Telemetry;

namespace RaftKv.Server.Cli;

/// <summary>
/// Settings of a host process that an embedded node does not have: ports for clients, access and the log. Setters refuse
/// wrong values.
/// </summary>
internal sealed class HostSettings
{
    public const string DefaultResp = "127.0.0.1:6379";
    public const string DefaultHttp = NodeClient.DefaultEndpoint;

    private const string CollectorRule = "an http or https URL without a password, or none";
    private const string NoEvents = "none";
    private const string EventsRule = "none, or some of " + KeyEventSetting.Flags;

    private string[] _origins = [];
    private string[] _hostNames = [];

    [Setting("Address for Redis clients, or none", Placeholder = "HOST:PORT", HasVariable = false)]
    public string Resp { get; set; } = DefaultResp;

    [Setting("Address for HTTP, or none", Placeholder = "HOST:PORT", HasVariable = false)]
    public string Http { get; set; } = DefaultHttp;

    [Setting("Address for Redis clients with TLS, or none", Placeholder = "HOST:PORT", HasVariable = false)]
    public string RespTls { get; set; } = ListenAddress.None;

    [Setting("Address for HTTPS, or none", Placeholder = "HOST:PORT", HasVariable = false)]
    public string HttpTls { get; set; } = ListenAddress.None;

    [Setting(
        "PEM file with the certificate for clients, and the authorities between it and its root",
        Placeholder = "FILE", Default = "none", HasVariable = false)]
    public string TlsCert { get; set; } = "";

    [Setting("PEM file with the key of this certificate", Placeholder = "FILE", Default = "none", HasVariable = false)]
    public string TlsKey { get; set; } = "";

    [Setting(
        "Requires an access token from every client: that of its tenant, or that of an administrator to manage the cluster",
        HasVariable = false)]
    public bool RequireToken { get; set; }

    [Setting("Refuses the Lua scripts of Redis clients")]
    public bool DisableScripts { get; set; }

    [Setting("Lowest level that is logged", Placeholder = "LEVEL", Allowed = LogLevels.Allowed)]
    public string LogLevel { get; set => field = Allowed.If(LogLevels.TryParse(value) is not null, value, LogLevels.Allowed); } = "info";

    [Setting("Form of each line of the log", Placeholder = "FORMAT", Allowed = "text or json")]
    public string LogFormat { get; set => field = Allowed.If(value is "text" or "json", value, "text or json"); } = "text";

    [Setting(
        "OpenTelemetry collector that gets metrics and traces, such as http://localhost:4317",
        Placeholder = "URL", Allowed = CollectorRule)]
    public string Otlp
    {
        get;
        set => field = value == OtlpExport.None || OtlpExport.IsCollector(value) ? value
            // The message must not show a password.
            : Allowed.If(false, value.LastIndexOf('@') is >= 0 and var at ? $"...{value[at..]}" : value, CollectorRule);
    } = OtlpExport.None;

    [Setting(
        "Origins of the web pages that can use the HTTP port, such as https://app.example.com",
        Placeholder = "LIST", IsList = true, Default = "none")]
    public string CorsOrigins
    {
        get;
        set
        {
            const string Rule = "a scheme, a host and perhaps a port, as in https://app.example.com";
            _origins = [.. Split(value).Select(o => WebSettings.TryReadOrigin(o) ?? Allowed.If(false, o, Rule, nameof(CorsOrigins)))];
            field = value;
        }
    } = "";

    [Setting(
        "Host names, besides localhost, that the HTTP port accepts on a loopback address, such as the public name of a proxy on this machine",
        Placeholder = "LIST", IsList = true, Default = "none")]
    public string HttpNames
    {
        get;
        set
        {
            const string Rule = "whole names of hosts, as in kv.example.com";
            _hostNames = [.. Split(value).Select(n => TryReadHostName(n) ?? Allowed.If(false, n, Rule, nameof(HttpNames)))];
            field = value;
        }
    } = "";

    [Setting("Enables Redis' keyspace events, and gives their initial flags", Placeholder = "FLAGS", Allowed = EventsRule)]
    public string NotifyKeyspaceEvents
    {
        get;
        set => field = Allowed.If(value == NoEvents || (value.Length > 0 && KeyEventSetting.Parse(value) is not null), value, EventsRule);
    } = NoEvents;

    /// <summary>Null without <see cref="NotifyKeyspaceEvents"/>.</summary>
    public KeyEventSetting? InitialEvents => NotifyKeyspaceEvents == NoEvents ? null : KeyEventSetting.Parse(NotifyKeyspaceEvents);

    public LogLevel MinimumLevel => LogLevels.TryParse(LogLevel)!.Value;

    /// <summary>True for a log of JSON objects.</summary>
    public bool LogsJson => LogFormat == "json";

    /// <summary>True if a port for clients has TLS.</summary>
    public bool UsesTls => !ListenAddress.IsNone(RespTls) || !ListenAddress.IsNone(HttpTls);

    /// <summary>Checks settings that need each other.</summary>
    /// <exception cref="ArgumentException">A setting is missing. The message begins with the name of its property.</exception>
    public void Validate()
    {
        if (UsesTls && TlsCert.Length == 0)
            throw new ArgumentException($"{nameof(TlsCert)} is missing: the PEM file with the certificate for clients");
        if (UsesTls && TlsKey.Length == 0)
            throw new ArgumentException($"{nameof(TlsKey)} is missing: the PEM file with the key of the certificate");
        if (!UsesTls && TlsCert.Length + TlsKey.Length > 0)
            throw new ArgumentException($"{(TlsCert.Length > 0 ? nameof(TlsCert) : nameof(TlsKey))} needs a port with TLS: --resp-tls or --http-tls");
    }

    /// <summary>Returns the ports that serve the network without access tokens, given the addresses of these settings.</summary>
    public IEnumerable<OpenPort> FindOpenPorts(HostPort? resp, HostPort? http, HostPort? respTls, HostPort? httpTls) =>
        new[] { (IsHttp: false, Address: resp), (IsHttp: true, Address: http), (IsHttp: false, Address: respTls), (IsHttp: true, Address: httpTls) }
            .Select(port => OpenPort.Find(port.IsHttp, port.Address, RequireToken, "give raftkv serve the setting --require-token (requireToken)"))
            .OfType<OpenPort>();

    /// <summary>
    /// Returns the rules for web pages. The hosts in the addresses of HTTP and of the members are names of this node too.
    /// </summary>
    public WebSettings ToWebSettings(IEnumerable<RaftKvMember> members) => new()
    {
        Origins = _origins,
        HostNames = [.. _hostNames, .. members.Select(m => m.Address).Append(Http).Append(HttpTls).Select(HostOf).OfType<string>()],
    };

    private static string? HostOf(string address) =>
        HostPort.TryParse(address, AddressUse.ListenForClients, out var known, out _) ? known.Host : null;

    /// <summary>
    /// Returns the name in a text such as <c>kv.example.com.:8443</c> without its final dot and port; null if no
    /// <c>Host</c> header can have the name.
    /// </summary>
    private static string? TryReadHostName(string text)
    {
        var colon = text.LastIndexOf(':');
        var (name, port) = colon < 0 ? (text, "1") : (text[..colon], text[(colon + 1)..]);
        return HostPort.TryParse($"{(name.EndsWith('.') ? name[..^1] : name)}:{port}", AddressUse.Advertise, out var host, out _) ? host.Host : null;
    }

    private static string[] Split(string list) => list.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
}
