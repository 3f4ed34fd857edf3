using RaftKv.Hosting.Ports;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Copies the loaded scripts and the flushes of each node that connects. So a script outlasts a rolling restart, even if no client calls it.
/// </summary>
/// <remarks>The interval is short, because the next node of a rolling restart stops as soon as this one is ready.</remarks>
internal sealed class ScriptCopier(ScriptExchange exchange, ServerContext server) : PeriodicCheck(TimeSpan.FromMilliseconds(100), server.Logger)
{
    /// <summary>Checks between two attempts. A node without a Redis port never answers.</summary>
    private const int RetryChecks = 10;

    // The connected nodes, each with the number of the check that copies from it next.
    private readonly Dictionary<ulong, long> _dueAt = [];
    private long _checks;

    public async Task CopyAsync()
    {
        _checks++;
        var peers = server.AllowsScripts ? server.Channels.Nodes.FindCurrentPeers() : [];
        foreach (var peer in _dueAt.Keys)
        {
            if (Array.IndexOf(peers, peer) < 0)
                _dueAt.Remove(peer);
        }

        foreach (var peer in peers)
        {
            if (_dueAt.GetValueOrDefault(peer) <= _checks)
                _dueAt[peer] = await exchange.TryCopyAsync(peer).ConfigureAwait(false) ? long.MaxValue : _checks + RetryChecks;
        }
    }

    protected override Task CheckAllAsync(CancellationToken stopping) => CopyAsync().WaitAsync(stopping);
}
