using System.Collections.Immutable;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Ports;

/// <summary>The open ports of a node, for its log and its status. Thread-safe.</summary>
internal sealed partial class OpenPorts
{
    private ImmutableList<OpenPort> _ports = [];

    /// <summary>Adds a port, and logs it once. Ignores null.</summary>
    public void Add(OpenPort? port, ILogger logger)
    {
        if (port is not null && ImmutableInterlocked.Update(ref _ports, ports => ports.Contains(port) ? ports : ports.Add(port)))
            LogOpen(logger, port.Address, port.Consequence);
    }

    /// <summary>Removes the port at an address, which has closed.</summary>
    public void Remove(HostPort? address) => ImmutableInterlocked.Update(ref _ports, ports => ports.RemoveAll(port => port.Address == address));

    /// <summary>Returns a warning for each port; null if there is none.</summary>
    public IReadOnlyList<string>? Describe() => Volatile.Read(ref _ports) is { IsEmpty: false } ports ? [.. ports.Select(p => $"{p}")] : null;

    [LoggerMessage(62, LogLevel.Warning, "every machine that reaches {address} {consequence}")]
    private static partial void LogOpen(ILogger logger, HostPort address, string consequence);
}
