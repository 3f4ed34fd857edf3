using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Listeners;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Listeners;
using RaftKv.Server.Telemetry;

namespace RaftKv.Server.Cli;

/// <summary>
/// Lifecycle of a host process with one or more nodes: start the nodes, accept clients, wait for a signal or failure,
/// disconnect the clients, stop the nodes.
/// Clients are accepted only while the first node runs.
/// </summary>
internal sealed partial class HostRun(ClientEndpoints endpoints, IReadOnlyList<RaftKvOptions> nodes, HostSettings settings)
{
    /// <summary>
    /// Minimum time between a start and the next one because of a damaged store. A disk that damages a new store at once must be replaced.
    /// </summary>
    private static readonly TimeSpan MinRunTime = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan QuickSearch = TimeSpan.FromSeconds(1);

    public DescriptorBudget Descriptors { get; init; } = DescriptorBudget.OfProcess(nodes.Count);

    /// <summary>True if the log of the start follows the output of the call for readiness, with one entry for each kind of warning.</summary>
    public bool HoldsLogUntilReady { get; init; }

    /// <summary>Runs until a signal or a failure. A node with a damaged store is started again, which replaces the store.</summary>
    /// <param name="ready">
    /// Called when clients are accepted, with the first node and its addresses. If it cannot write its output, the node
    /// continues.
    /// </param>
    /// <exception cref="CommandLineException">The process could not start.</exception>
    public async Task<int> RunAsync(Func<RaftKvNode, ClientEndpoints, CancellationToken, Task> ready)
    {
        RefuseSharedPorts(endpoints, nodes);
        var certificate = OpenCertificate();
        using var signals = new TerminationSignals();
        while (true)
        {
            if (await RunOnceAsync(ready, certificate, signals) is { } exitCode)
                return exitCode;
        }
    }

    /// <summary>Returns null if a node has failed because of a damaged store, which the next start replaces.</summary>
    private async Task<int?> RunOnceAsync(
        Func<RaftKvNode, ClientEndpoints, CancellationToken, Task> ready, CertificateFiles? certificate, TerminationSignals signals)
    {
        var began = Stopwatch.GetTimestamp();
        // Checked before the nodes start, so that the most common error gets a plain message.
        foreach (var (_, protocol, address) in endpoints.All)
            CheckFree(protocol, address);
        PoolThreads.Start();
        DescriptorReserve.Update();
        using var console = LoggerFactory.Create(logging => ConsoleLogging.Add(logging, settings.MinimumLevel, settings.LogsJson));
        using var held = HoldsLogUntilReady ? new HeldLoggerFactory(console) : null;
        var loggers = held ?? console;
        var started = new List<RaftKvNode>();
        try
        {
            foreach (var options in nodes)
            {
                started.Add(new RaftKvNode(options));
                await OpenAsync(started[^1], loggers, certificate, signals.Token);
            }

            using var garbage = LimitGarbage(started);
            using var export = settings.Otlp == OtlpExport.None
                ? null
                : new OtlpExport(settings.Otlp, started[0].Name, started.Select(n => n.Metrics), loggers.CreateLogger<OtlpExport>());
            using var administration = new AdministrationLog(loggers.CreateLogger(LogCategories.Administration), TimeProvider.System)
            {
                Trail = started[0].Audit,
            };
            await using var app = Build(started[0], certificate, loggers.CreateLogger(LogCategories.Clients), administration);
            await StartAsync(app, signals.Token);
            var bound = endpoints.BoundBy(app);
            try
            {
                await ready(started[0], bound, signals.Token);
            }
            catch (CommandLineException e)
            {
                // A failed write to standard output does not stop the node.
                LogReadyLineFailed(loggers.CreateLogger<HostRun>(), e.Message);
            }
            catch (OperationCanceledException) when (signals.Token.IsCancellationRequested && started[0].DescribeReadiness().IsServing)
            {
                // A node that has joined has clients before it is ready, so it drains.
            }

            held?.Release();
            var failed = await WaitAsync(started, signals.Token);
            // Before clients are disconnected, so that they notice nothing. Nodes that stop together have no other node
            // to transfer to.
            if (failed is null && started.Count == 1)
                await started[0].Lifecycle.DrainAsync();
            using var drain = new CancellationTokenSource(failed is null ? RespListeners.DrainTime : RespListeners.FailedDrainTime);
            await app.StopAsync(drain.Token);
            if (failed is not null && started[0].Lifecycle.AwaitsStop)
            {
                await using var probes = ProbeHost.Build(
                    context => HttpApi.AnswerAsRemoved(context, started[0].DescribeReadiness()), bound, certificate);
                await StartAsync(probes, signals.Token);
                failed = await WaitAsync([], signals.Token);
            }

            return failed is null ? ExitCode.Ok
                : started.Exists(n => n.Lifecycle.RecoversByRestart) && Stopwatch.GetElapsedTime(began) > MinRunTime ? null
                : throw new CommandLineException(ExitCode.Failed, failed);
        }
        catch (OperationCanceledException) when (signals.Token.IsCancellationRequested)
        {
            return ExitCode.Ok;
        }
        catch (RaftKvStartException e)
        {
            throw new CommandLineException(ExitCode.CannotStart, e.Message, e);
        }
        finally
        {
            // In parallel: a node that transfers its leaderships needs the other nodes.
            await Task.WhenAll(started.Select(n => n.StopAsync()));
        }
    }

    /// <summary>Starts a node. While it waits for its cluster or its initial restore, the HTTP ports answer probes and give the reason.</summary>
    private async Task OpenAsync(RaftKvNode node, ILoggerFactory loggers, CertificateFiles? certificate, CancellationToken cancellation)
    {
        var opening = node.Lifecycle.OpenAsync(loggers, cancellation);
        await Task.WhenAny(opening, node.Lifecycle.Waiting);
        // Most searches end sooner than a server for the probes would start.
        if (await Task.WhenAny(opening, node.Lifecycle.Restoring, Task.Delay(QuickSearch, CancellationToken.None)) != opening)
        {
            await using var probes = ProbeHost.Build(context => HttpApi.AnswerAsStarting(context, node.DescribeReadiness()), endpoints, certificate);
            await StartAsync(probes, cancellation);
            using var garbage = await Task.WhenAny(opening, node.Lifecycle.Restoring) != opening ? LimitGarbage([node]) : null;
            await opening;
            using var drain = new CancellationTokenSource(RespListeners.FailedDrainTime);
            await probes.StopAsync(drain.Token);
        }

        await opening;
    }

    private static IDisposable LimitGarbage(List<RaftKvNode> started)
    {
        var budgets = started.ConvertAll(node => node.Runtime.Memory);
        return GarbageLimit.Start(() => budgets.Sum(budget => budget.Limit) - Pages(), () => budgets[0].RoomForPages() - Pages());

        long Pages() => budgets.Sum(budget => budget.BytesOf(MemoryPart.Pages));
    }

    /// <summary>Refuses addresses that conflict with each other.</summary>
    /// <exception cref="CommandLineException">Two addresses have the same port.</exception>
    public static void RefuseSharedPorts(ClientEndpoints endpoints, IReadOnlyList<RaftKvOptions> nodes)
    {
        foreach (var same in endpoints.All.Where(e => e.Address.Port != 0).GroupBy(e => e.Address).Where(g => g.Count() > 1))
        {
            throw CommandLineException.Usage(
                $"{string.Join(" and ", same.Take(2).Select(e => e.Flag))} are both {same.Key}; they need different addresses");
        }

        foreach (var (flag, _, address) in endpoints.All)
        {
            foreach (var options in nodes)
                RefusePeersPort(flag, address, options);
        }
    }

    /// <summary>
    /// Refuses an address for clients with the port of the peers' address. The same port on another IP address of the
    /// machine is allowed.
    /// </summary>
    private static void RefusePeersPort(string flag, IPEndPoint address, RaftKvOptions options)
    {
        var peers = options.ListenAddress ?? options.Members.Single(m => m.Name == options.NodeName).Address;
        if (!HostPort.TryParse(peers, AddressUse.ListenForPeers, out var listen, out _) || listen.Port != address.Port)
            return;
        var isEverywhere = address.Address.Equals(IPAddress.Any) || address.Address.Equals(IPAddress.IPv6Any);
        if (isEverywhere || listen.IsWildcard || address.Address.Equals(listen.Address))
            throw CommandLineException.Usage($"{flag} and the address for peers both use port {address.Port}; they need different ports");
    }

    private CertificateFiles? OpenCertificate()
    {
        try
        {
            return settings.UsesTls ? new CertificateFiles(settings.TlsCert, settings.TlsKey) : null;
        }
        catch (InvalidDataException e)
        {
            throw new CommandLineException(ExitCode.CannotStart, $"cannot serve TLS: {e.Message}", e);
        }
    }

    private static void CheckFree(string what, IPEndPoint address)
    {
        try
        {
            using var probe = new TcpListener(address);
            if (address.Address.Equals(IPAddress.IPv6Any))
                probe.Server.DualMode = true;
            probe.Start();
        }
        catch (SocketException e)
        {
            // Also thrown if the machine does not support the address family.
            throw new CommandLineException(ExitCode.CannotStart, $"cannot serve {what} on {address}: {e.Message}", e);
        }
    }

    /// <summary>Builds the ports of a running node.</summary>
    public WebApplication Build(RaftKvNode node, CertificateFiles? certificate, ILogger logger, AdministrationLog administration)
    {
        var options = node.Options;
        var administrators = OpenToken(node, logger);
        foreach (var port in settings.FindOpenPorts(OpenPort.AddressOf(endpoints.Resp), OpenPort.AddressOf(endpoints.Http),
            OpenPort.AddressOf(endpoints.RespTls), OpenPort.AddressOf(endpoints.HttpTls)))
            node.Parts.OpenPorts.Add(port, logger);
        var budget = Descriptors with { HttpConnections = options.HttpConnections };
        var server = new RespServerBuilder(node, logger, administration)
        {
            MaxClients = budget.MaxClients,
            SpareConnections = budget.SpareConnections,
            RequiresToken = settings.RequireToken,
            AllowsScripts = !settings.DisableScripts,
            Administrators = administrators,
            InitialEvents = settings.InitialEvents,
        }.Build();
        var view = NodeView.Of(node, administrators) with { Web = settings.ToWebSettings(options.Members) };
        return ServerHost.Build(server, view, endpoints, certificate, settings.MinimumLevel, settings.LogsJson, budget);
    }

    /// <summary>Opens the administrator's token; null if the ports require none.</summary>
    private AdministratorToken? OpenToken(RaftKvNode node, ILogger logger)
    {
        var directory = node.Running.Open.Directory;
        var file = new AdministratorFile(directory.Files, directory.FullPath, node.Options.ReadMasterKey());
        if (settings.RequireToken)
            return new AdministratorToken(file, logger);
        // The token of an earlier start is valid again at a later one, so it is encrypted too.
        if (file.IsEncrypted && directory.Files.FileExists(file.FullPath))
            _ = new AdministratorToken(file, logger);
        return null;
    }

    private static async Task StartAsync(WebApplication app, CancellationToken cancellation)
    {
        try
        {
            await app.StartAsync(cancellation);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            // The port was taken after the check.
            throw new CommandLineException(ExitCode.CannotStart, $"cannot listen: {e.Message.Replace("http://", "", StringComparison.Ordinal)}", e);
        }
    }

    /// <summary>Returns the reason of the first node that failed; null after a signal.</summary>
    private static async Task<string?> WaitAsync(List<RaftKvNode> started, CancellationToken signal)
    {
        var stopped = new TaskCompletionSource();
        await using var registration = signal.UnsafeRegister(static state => ((TaskCompletionSource)state!).TrySetResult(), stopped);
        var failures = started.Select(n => n.Failure).ToList();
        var first = await Task.WhenAny([stopped.Task, .. failures]);
        return first == stopped.Task ? null : await (Task<string>)first;
    }

    [LoggerMessage(70, LogLevel.Warning, "the node is running, but its ready line could not be printed: {reason}")]
    private static partial void LogReadyLineFailed(ILogger logger, string reason);
}
