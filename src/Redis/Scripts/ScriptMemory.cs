using RaftKv.Engine.Budgets;

namespace RaftKv.Redis.Scripts;

/// <summary>Memory of a script in its tenant's part of the node's account of requests, until it is disposed.</summary>
internal sealed class ScriptMemory(RequestMemory account, string tenant) : IDisposable
{
    public const string Refusal = "OOM this node has no memory for the script; nothing was changed";

    /// <summary>The account has a lock, so it is asked for at least this many bytes at a time.</summary>
    private const long Step = 32 << 10;

    /// <summary>A script leaves as much room for smaller requests as it holds, up to this many bytes.</summary>
    private const long MaxSpare = 4 << 20;

    /// <summary>The account grants a tenant's first request whatever its size. A script uses that only up to this many bytes.</summary>
    private const long MaxFirst = 256 << 10;

    private long _reserved;

    public long Used { get; private set; }

    public bool TryAdd(long bytes)
    {
        while (Used + bytes > _reserved)
        {
            var more = _reserved == 0 && bytes > MaxFirst ? Step : Math.Max(Step, Used + bytes - _reserved);
            if (!account.HasRoom(tenant, more + Math.Min(_reserved + more, MaxSpare)))
                return false;
            account.Add(tenant, more);
            _reserved += more;
        }

        Used += bytes;
        return true;
    }

    /// <exception cref="ScriptStopException">The tenant has no room.</exception>
    public void Add(long bytes)
    {
        if (!TryAdd(bytes))
            throw new ScriptStopException(Refusal);
    }

    /// <summary>Makes room for buffers that the next call reuses.</summary>
    public void AddTemporary(long bytes)
    {
        Add(bytes);
        Remove(bytes);
    }

    /// <summary>Keeps the bytes reserved for a later use.</summary>
    public void Remove(long bytes) => Used -= bytes;

    public void Dispose()
    {
        if (_reserved > 0)
            account.Add(tenant, -_reserved);
        _reserved = Used = 0;
    }
}
