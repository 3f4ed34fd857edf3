using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Commands;

/// <summary>The commands that empty the partitions of a database. It sends nothing. See docs/inside/indexes.md. Not thread-safe.</summary>
/// <remarks>Invariant: no index is defined while some partitions are empty and others not (<c>RespSplitTests</c>).</remarks>
/// <param name="keys">The router of the database.</param>
/// <param name="walk">A new walk over its partitions.</param>
/// <param name="level">The feature level of the cluster.</param>
internal sealed class FlushSteps(IKeyRouter keys, PartitionWalk walk, int level)
{
    /// <summary>Milliseconds for which the lock lasts, and its extension for each partition.</summary>
    private const int LockTime = 10_000, LockTimePerPartition = 50;

    private static readonly byte[] Definitions = Encoding.UTF8.GetBytes(LibraryKeys.IndexDefinitions);
    private static readonly byte[] LockName = Encoding.UTF8.GetBytes(LibraryKeys.FlushLock);

    private Pass _pass = walk.Layout.Partitions.Count > 1 && level >= FeatureLevel.Of(CommandKind.RangeRequire) ? Pass.Lock : Pass.Clear;

    // The hashes of the partition with the lock, which is emptied last. It can have been split by then.
    private (int Start, int End)? _postponed;
    private int _end = int.MaxValue;

    // A step deletes the definitions that the step before has found, or else looks for the next ones.
    private byte[]? _found, _deleted;

    private enum Pass
    {
        Lock,
        DeleteDefinitions,
        Clear,
        DeleteLateDefinitions,
    }

    /// <summary>True if the flush goes on after a failure of the present step, because it must work on a full disk.</summary>
    public bool IsPreparing => _pass < Pass.Clear;

    /// <summary>Returns the partition of the next step, as an index in the layout of the walk. Call it again after a split.</summary>
    public int Locate()
    {
        for (; ; walk.MoveNext())
        {
            var index = walk.Locate();
            var end = walk.Layout.StartOf(index + 1);
            if (_pass is not (Pass.Lock or Pass.Clear) || index == walk.Layout.Partitions.Count - 1 || end == _end)
                return index;
            var hasLock = walk.Covers(keys.HashOf(LockName));
            if (hasLock == (_pass == Pass.Lock))
                return index;
            if (hasLock)
                _postponed = (_postponed?.Start ?? walk.Position.Start, end);
        }
    }

    /// <summary>Encodes the next step.</summary>
    public void Encode(PooledBuffer into)
    {
        // A step that is repeated after a split looks again, because the key can be in the other half.
        (_deleted, _found) = (_found, null);
        if (_pass == Pass.Lock)
            EncodeLock(into);
        else if (_pass == Pass.Clear)
            ClearCommand.Encode(into);
        else if (_deleted is not null)
            DeleteCommand.Encode(into, _deleted);
        else
            ScanCommand.Encode(into, Definitions, walk.ResumeKey, walk.ResumeKey is not null, [], 1, ScanCommand.PageCeiling, keysOnly: true);
    }

    /// <summary>Takes the result of a successful step. Returns false after the last one.</summary>
    public bool MoveNext(CommandResult result)
    {
        if (_pass == Pass.Lock)
            return Begin(Pass.DeleteDefinitions);
        if (_pass != Pass.Clear)
            return MoveToNextDefinitions(result) || (IsPreparing && Begin(Pass.Clear));
        if (walk.MoveNext() && walk.Position.Start != _end)
            return true;
        if (_postponed is not var (start, end))
            return walk.Layout.Partitions.Count > 1 && Begin(Pass.DeleteLateDefinitions);
        (_postponed, _end) = (null, end);
        return Begin(Pass.Clear, start);
    }

    /// <summary>Goes on after a failed step, while <see cref="IsPreparing"/>.</summary>
    public void SkipPass() => Begin(_pass + 1);

    private bool Begin(Pass pass, int start = 0)
    {
        _pass = pass;
        walk.RestartAt(start);
        return true;
    }

    private bool MoveToNextDefinitions(CommandResult result)
    {
        if (_deleted is not null)
            walk.ResumeAfter(_deleted);
        else if (result.Scan is var page && page.MoveNext())
            _found = page.Key.ToArray();
        else if (page.HasMore)
            walk.ResumeAfter(page.Cursor);
        else
            return walk.MoveNext();
        return true;
    }

    /// <summary>All flushes are one owner, so none waits for another.</summary>
    private void EncodeLock(PooledBuffer into)
    {
        var start = into.Length;
        AcquireLockCommand.Encode(into, LockName, "flush"u8, (uint)(LockTime + (LockTimePerPartition * walk.Layout.Partitions.Count)), wait: false);
        CommandEnvelope.SetKind(into.WritableSpan[start..], CommandKind.AcquireLockBeyondQuota);
    }
}
