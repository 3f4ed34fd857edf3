using System.Collections.Concurrent;
using System.IO.Hashing;
using System.Numerics;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// Counts the work of clients for each partition of a replica, in the unit of <see cref="GroupView.Work"/>. A sample of the requests shows
/// whether a split would divide that work. Threads can overwrite each other's counts, so these are approximate.
/// </summary>
internal sealed class PartitionWork
{
    /// <summary>Number of classes into which the tags of keys are hashed.</summary>
    private const int Classes = 16;

    private const int AllClasses = (1 << Classes) - 1;

    /// <summary>A prime number, so that a client that repeats a sequence of commands is sampled in each of them.</summary>
    private const int SampledCommands = 13;

    /// <summary>Fewer samples could hit one class by chance.</summary>
    private const int FewestSamples = 16;

    /// <summary>Maximum number of a batch's commands that are looked at.</summary>
    private const int MaxCommands = 32;

    private readonly ConcurrentDictionary<uint, Counts> _counts = new(concurrencyLevel: 1, capacity: 1);

    /// <summary>Counts a command that the shard has run. Moves, backups and other work of the nodes do not count.</summary>
    public void AddCommand(uint partition, ReadOnlySpan<byte> command, long work)
    {
        if (command.Length < CommandEnvelope.Size || !CommandEnvelope.Kind(command).IsClientWork())
            return;
        var counts = CountsOf(partition);
        counts.Work += work;
        if (++counts.Commands % SampledCommands == 0)
            counts.AddSample(ClassesOf(command), SampledCommands * work);
    }

    /// <summary>Counts a sample of the reads that callers' threads serve themselves.</summary>
    /// <param name="key">Empty for a scan, which would read all parts of a split partition.</param>
    /// <param name="work">Work of all reads for which the sample stands.</param>
    public void AddRead(uint partition, ReadOnlySpan<byte> key, long work)
    {
        var counts = CountsOf(partition);
        counts.Work += work;
        counts.AddSample(key.IsEmpty ? AllClasses : ClassOf(key), work);
    }

    /// <summary>Returns the work since the last call.</summary>
    public Dictionary<uint, (long Work, KeyUse Use)> Take()
    {
        var taken = new Dictionary<uint, (long, KeyUse)>();
        foreach (var (partition, counts) in _counts)
        {
            if (counts.Work > 0)
                (taken[partition], counts.Work) = ((counts.Work, counts.TakeUse()), 0);
            else
                _counts.TryRemove(partition, out _);
        }

        return taken;
    }

    private static int ClassOf(ReadOnlySpan<byte> key) => 1 << (int)(XxHash64.HashToUInt64(KeyTag.Of(key)) % Classes);

    /// <summary>Returns a bit for each class of which a command needs a key.</summary>
    private static int ClassesOf(ReadOnlySpan<byte> command)
    {
        if (!CommandBatches.TryRead(command, out var batches))
            return ClassesOf(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
        var (classes, count) = (0, 0);
        while (batches.TryReadNext(out _, out var batch))
        {
            foreach (var (kind, body) in batch)
            {
                if (++count > MaxCommands)
                    return classes;
                classes |= ClassesOf(kind, body);
                // Its commands are independent, so the first one stands for all.
                if (batch.IsShared)
                    return classes;
            }
        }

        return classes;
    }

    private static int ClassesOf(Engine.State.CommandKind kind, ReadOnlySpan<byte> body)
    {
        var classes = 0;
        foreach (var key in CommandTable.ReadKeys(kind, body))
        {
            if ((classes |= ClassOf(key)) == AllClasses)
                break;
        }

        return classes == 0 && kind.IsClientWork() ? AllClasses : classes;
    }

    private Counts CountsOf(uint partition) => _counts.GetOrAdd(partition, static _ => new Counts());

    private sealed class Counts
    {
        public long Work;
        public uint Commands;

        private long[]? _workByClass;
        private long _jointWork;
        private int _samples;

        public void AddSample(int classes, long work)
        {
            if (BitOperations.IsPow2(classes))
                (_workByClass ??= new long[Classes])[BitOperations.Log2((uint)classes)] += work;
            else
                _jointWork += work;
            _samples++;
        }

        public KeyUse TakeUse()
        {
            var (most, all) = (_workByClass?.Max() ?? 0, (_workByClass?.Sum() ?? 0) + _jointWork);
            var use = _samples < FewestSamples ? KeyUse.Unknown
                : 2 * most >= all ? KeyUse.OneKey
                : 2 * (most + _jointWork) >= all ? KeyUse.Joint
                : KeyUse.Scattered;
            _workByClass.AsSpan().Clear();
            (_jointWork, _samples) = (0, 0);
            return use;
        }
    }
}
