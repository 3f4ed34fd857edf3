using System.Collections.Concurrent;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Listeners;
using RaftKv.Server.Cli;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>A node with real files, and with the ports of <c>raftkv serve --require-token</c> on 127.0.0.1.</summary>
internal sealed class RuleNode : IAsyncDisposable
{
    private readonly ConcurrentQueue<Caller> _callers = new();
    private AdministrationLog? _administration;
    private WebApplication? _host;

    public RuleNode(RaftKvOptions options) => Node = new RaftKvNode(options, files: Disk);

    public RaftKvNode Node { get; }

    public bool RequiresToken { get; init; } = true;

    /// <summary>The limit of descriptors from which those of the ports follow; null for that of the process.</summary>
    public long? OpenFiles { get; init; }

    public InterposedFileSystem Disk { get; } = new(new PhysicalFileSystem()) { MaxFreeBytes = 1 << 30 };

    /// <summary>The ports for Redis and HTTP. Those with TLS exist if the options have a certificate for clients.</summary>
    public ClientEndpoints Endpoints { get; private set; } = null!;

    public IPEndPoint ClientEndPoint { get; private set; } = null!;

    /// <summary>The administrator's token for Redis and HTTP. That for .NET clients is in <see cref="RaftKvOptions.ClientTokenFile"/>.</summary>
    public string TokenFile => Path.Combine(Node.Options.DataDirectory, "admin-token");

    public async Task StartAsync(ILoggerFactory loggers)
    {
        await Node.Lifecycle.OpenAsync(loggers, default);
        await Node.FirstReady.WaitAsync(RuleCluster.Patience);
        var (options, logger) = (Node.Options, loggers.CreateLogger("ports"));
        File.Copy(options.ClientTokenFile!, TokenFile);
        var certificate = options.ClientCertificateFile is { } file ? new CertificateFiles(file, options.ClientKeyFile!) : null;
        var asked = certificate is null ? new ClientEndpoints(AnyPort(), AnyPort()) : new(AnyPort(), AnyPort(), AnyPort(), AnyPort());
        _administration = new AdministrationLog(logger, TimeProvider.System) { Trail = Node.Audit };
        var descriptors = OpenFiles is { } files ? new(files, 1) : DescriptorBudget.OfProcess();
        var run = new HostRun(asked, [options], new() { RequireToken = RequiresToken, LogLevel = "error" }) { Descriptors = descriptors };
        _host = run.Build(Node, certificate, logger, _administration);
        await _host.StartAsync();
        Endpoints = asked.BoundBy(_host);
        ClientEndPoint = Node.Running.ClientListener!.EndPoint;

        static IPEndPoint AnyPort() => new(IPAddress.Loopback, 0);
    }

    /// <summary>Returns a new caller without TLS, which ends with this node. The embedded one needs no token.</summary>
    public Caller Connect(Way way, string tenant, string token)
    {
        var timeout = Node.Options.RequestTimeout;
        var client = way != Way.Client ? null
            : new RaftKvClient(new() { Addresses = $"{ClientEndPoint}", Tenant = tenant, Token = token, RequestTimeout = timeout });
        Caller caller = way switch
        {
            Way.Embedded => new DotNetCaller(Node.Tenants.Open(tenant)),
            Way.Client => new DotNetCaller(client!.Tenant, client),
            Way.Redis => new RedisCaller(Endpoints.Resp!, tenant, token),
            Way.Http => new HttpCaller(Endpoints.Http!, tenant, token),
            _ => throw new ArgumentOutOfRangeException(nameof(way)),
        };
        _callers.Enqueue(caller);
        return caller;
    }

    /// <summary>Returns a caller for each way, after each has been served a read.</summary>
    public async Task<IReadOnlyDictionary<Way, Caller>> ConnectAllAsync(string tenant, string token)
    {
        var callers = new Dictionary<Way, Caller>();
        foreach (var way in Enum.GetValues<Way>())
            await RuleCluster.RepeatAsync(() => ReadAsync(way), until: Caller.Ok);
        return callers;

        Task<string> ReadAsync(Way way)
        {
            // A caller whose read has failed would count as a further connection.
            callers.GetValueOrDefault(way)?.Dispose();
            return (callers[way] = Connect(way, tenant, token)).GetAsync("first");
        }
    }

    /// <summary>Stops the ports and then the node, as a server does.</summary>
    public async Task StopAsync()
    {
        if (Interlocked.Exchange(ref _host, null) is { } host)
        {
            await host.StopAsync();
            await host.DisposeAsync();
        }

        await Node.StopAsync();
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var caller in _callers)
            caller.Dispose();
        await StopAsync();
        _administration?.Dispose();
        await Node.DisposeAsync();
    }
}
