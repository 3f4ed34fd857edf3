using System.Net;
using System.Net.Sockets;

namespace RaftKv.Engine.Sockets;

/// <summary>Resolves host names, and remembers their addresses for times in which DNS is slow or fails. Thread-safe.</summary>
/// <remarks>
/// Invariant: a name has one look-up at a time, whose answer is kept even if all its callers have given up: <c>HostResolverTests</c>.
/// </remarks>
/// <param name="lookUp">Asks DNS for the addresses of a name. It must not block.</param>
public sealed class HostResolver(Func<string, Task<IPAddress[]>> lookUp)
{
    /// <summary>Join requests can name any host.</summary>
    internal const int MaxNames = 4_096;

    /// <summary>Time for which callers wait for a look-up of a known name. With quick DNS, they never dial an address that a host has left.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(50);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Entry> _names = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>The resolver of this process. Each look-up has its own thread, because slow ones would exhaust a small thread pool.</summary>
    public static HostResolver Shared { get; } = new(static host => FullHeap.RunOnThread(() => Dns.GetHostAddresses(host)));

    /// <summary>Returns at least one address of a host: the present ones if DNS answers at once, and otherwise the last known ones.</summary>
    /// <exception cref="SocketException">The look-up has failed, and no address is known.</exception>
    public async Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation)
    {
        if (IPAddress.TryParse(host, out var address))
            return [address];
        if (Ambient.FindSimulatedAddresses(host) is { } simulated)
            return simulated;
        Entry entry;
        Task wait;
        lock (_gate)
        {
            entry = FindOrAdd(host);
            if (entry.LookUp.IsCompleted)
            {
                entry.BeganAt = Environment.TickCount64;
                entry.LookUp = RefreshAsync(host, entry);
                entry.ShortWait = Task.WhenAny(entry.LookUp, Task.Delay(Patience, CancellationToken.None));
            }

            wait = entry.Addresses is null ? entry.LookUp : entry.ShortWait;
        }

        await wait.WaitAsync(cancellation).ConfigureAwait(false);
        lock (_gate)
            return entry.Addresses ?? throw new SocketException((int)entry.Failure!.SocketErrorCode, entry.Failure.Message);
    }

    /// <summary>True if the last finished look-up of a host has failed, so its known addresses may belong to other hosts by now.</summary>
    public bool HasFailed(string host)
    {
        lock (_gate)
            return Ambient.Simulator is null && _names.GetValueOrDefault(host)?.Failure is not null;
    }

    /// <summary>True if the latest look-up of a host returns this address within the timeout, or the host is an IP address.</summary>
    public async Task<bool> ConfirmAsync(string host, IPAddress address, TimeSpan timeout, CancellationToken cancellation)
    {
        if (IPAddress.TryParse(host, out _))
            return true;
        Entry entry;
        Task latest;
        lock (_gate)
        {
            entry = FindOrAdd(host);
            latest = entry.LookUp;
        }

        await latest.WaitAsync(timeout, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_gate)
            return latest.IsCompleted && entry is { Failure: null, Addresses: { } present } && present.Contains(address);
    }

    /// <summary>Returns the reason why a host was not reached, with the state of DNS if that can be the cause.</summary>
    public string Explain(string host, string reason)
    {
        lock (_gate)
        {
            return _names.GetValueOrDefault(host) switch
            {
                { Addresses: not null, Failure: not null } => $"{reason}; DNS does not resolve {host}, so its last known address was tried",
                { LookUp.IsCompleted: false } => $"{reason}; DNS has not answered for {host} yet",
                _ => reason,
            };
        }
    }

    private Entry FindOrAdd(string host)
    {
        if (_names.TryGetValue(host, out var entry))
            return entry;
        if (_names.Count == MaxNames)
            _names.Remove(_names.MinBy(static name => (name.Value.Addresses is not null, name.Value.BeganAt)).Key);
        return _names[host] = new Entry();
    }

    private async Task RefreshAsync(string host, Entry entry)
    {
        try
        {
            var addresses = await lookUp(host).ConfigureAwait(false);
            lock (_gate)
            {
                entry.Addresses = addresses.Length > 0 ? addresses : throw new SocketException((int)SocketError.HostNotFound);
                entry.Failure = null;
            }
        }
#pragma warning disable CA1031 // for example, the process can start no thread; the next look-up tries again
        catch (Exception e)
#pragma warning restore CA1031
        {
            lock (_gate)
                entry.Failure = e as SocketException ?? new SocketException((int)SocketError.TryAgain, e.Message);
        }
    }

    private sealed class Entry
    {
        public IPAddress[]? Addresses { get; set; }

        public SocketException? Failure { get; set; }

        /// <summary>The latest look-up. The task never fails.</summary>
        public Task LookUp { get; set; } = Task.CompletedTask;

        /// <summary>Ends with the latest look-up, or when that has taken <see cref="Patience"/>.</summary>
        public Task ShortWait { get; set; } = Task.CompletedTask;

        public long BeganAt { get; set; }
    }
}
