using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Finds the records that have changed in this node's replica of the catalogue, so that a new tenant does not cost a read of all others.
/// Not thread-safe.
/// </summary>
public sealed class CatalogueCursor
{
    /// <summary>Up to this number of tenants, read all records instead. The first watch lets the node's change history grow.</summary>
    public const int FewTenants = 256;

    private const uint PageBytes = 1 << 20;

    private static readonly string TenantPrefix = Encoding.UTF8.GetString(TenantRecord.KeyOf(""));

    private ulong _revision;

    /// <summary>Returns the tenants and databases whose records are among some keys, without the default tenant.</summary>
    public static IEnumerable<string> TenantsOf(IEnumerable<string> keys) =>
        keys.Where(static key => key.StartsWith(TenantPrefix, StringComparison.Ordinal)).Select(static key => key[TenantPrefix.Length..]);

    /// <summary>Encodes the command for a stale read. Like any watch, it waits if nothing has changed.</summary>
    public void Encode(PooledBuffer into) => WatchCommand.Encode(into, _revision, PageBytes, isWhole: false, []);

    /// <summary>Returns the keys that have changed since the previous read. After null, the caller has to read all records.</summary>
    public IReadOnlyList<string>? Advance(Operation read)
    {
        ArgumentNullException.ThrowIfNull(read);
        var from = _revision;
        Reset();
        if (read.Status != OperationStatus.Completed || read.Result.Length < CommandResult.HeadSize + sizeof(ulong))
            return null;
        var result = new CommandResult(read.Result.Span);
        if (result.Status is not (ResultStatus.Ok or ResultStatus.NotYet))
            return null;
        _revision = result.Revision;
        var entries = WatchCommand.ReadResult(result, out var through);
        if (from == 0 || through != _revision)
            return null;
        var keys = new List<string>();
        while (entries.MoveNext())
        {
            for (var changes = new ChangedKeys(entries.Changes); changes.MoveNext();)
                keys.Add(Encoding.UTF8.GetString(changes.Key));
        }

        return keys;
    }

    /// <summary>Call it if the changed records could not be read.</summary>
    public void Reset() => _revision = 0;
}
