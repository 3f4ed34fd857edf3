using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Redis.Scripts;

/// <summary>The keys of an attempt, each with the earlier writes on which a command for it depends.</summary>
internal sealed class ScriptKeys
{
    public const int NoJob = -1;

    private readonly Dictionary<byte[], Key>?[] _databases = new Dictionary<byte[], Key>?[TenantDatabase.Count];
    private int _overwrittenJob = NoJob;

    /// <summary>The place of the job that runs.</summary>
    public int Job { get; private set; }

    public int Count { get; private set; }

    public Key GetOrAdd(int database, ReadOnlySpan<byte> name)
    {
        var keys = _databases[database] ??= new(BytesComparer.Instance);
        if (keys.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(name, out var key))
            return key;
        key = new Key(name.ToArray());
        key.Set.Keys.Add(key);
        Count++;
        return keys[key.Name] = key;
    }

    /// <summary>Joins the sets of a call's keys. The caller adds a write to the returned set.</summary>
    public KeySet Link(ScriptCall call, bool isSeen)
    {
        KeySet? set = null;
        foreach (var name in call.Keys)
        {
            var key = GetOrAdd(call.Database, name);
            key.IsRead |= isSeen;
            if (call.IsWrite && key.LastWriter != Job)
                (_overwrittenJob, key.LastWriter) = (Math.Max(_overwrittenJob, key.LastWriter), Job);
            set = set is null || set == key.Set ? key.Set : set.Keys.Count < key.Set.Keys.Count ? key.Set.Absorb(set) : set.Absorb(key.Set);
        }

        return set ?? CollectListedWrites(call);
    }

    /// <summary>Returns the place of the latest earlier job that has written a key which the ending job writes, or <see cref="NoJob"/>.</summary>
    public int EndJob()
    {
        var overwritten = _overwrittenJob;
        (Job, _overwrittenJob) = (Job + 1, NoJob);
        return overwritten;
    }

    public TransactionFootprint FindFootprint(int database)
    {
        var footprint = new TransactionFootprint();
        foreach (var (name, key) in _databases[database] ?? [])
        {
            if (key.IsRead)
                footprint.Reads.Add(name);
            if (key.IsWritten)
                footprint.Writes.Add(name);
        }

        return footprint;
    }

    /// <summary>Returns a set with the writes that a listing can see. A loop of SCAN and DEL has none, because its cursor has passed them.</summary>
    private KeySet CollectListedWrites(ScriptCall call)
    {
        var (listing, sets) = (new KeySet { NeedsReplica = true }, new HashSet<KeySet>());
        var isScan = call.TryReadScan(out var scan);
        foreach (var (name, key) in _databases[call.Database] ?? [])
        {
            var isListed = !isScan || (name.AsSpan().SequenceCompareTo(scan.From) >= (scan.Exclusive ? 1 : 0) && scan.Contains(name));
            if (isListed && key.IsWritten && sets.Add(key.Set))
                listing.Writes.AddRange(key.Set.Writes);
        }

        return listing;
    }

    internal sealed class Key(byte[] name)
    {
        public byte[] Name => name;

        public KeySet Set { get; set; } = new();

        /// <summary>True if the copies show the key, false if it was too large for them, null before it is loaded.</summary>
        public bool? IsCopied { get; set; }

        public bool IsRead { get; set; }

        /// <summary>The place of the latest job that has written the key.</summary>
        public int LastWriter { get; set; } = NoJob;

        public bool IsWritten => LastWriter != NoJob;
    }

    /// <summary>Keys that commands have used together, such as the two lists of an LMOVE.</summary>
    internal sealed class KeySet
    {
        public List<Key> Keys { get; } = [];

        public List<ScriptCall> Writes { get; } = [];

        /// <summary>A few reads since the last write, with their short results.</summary>
        public List<(ScriptCall Call, byte[] Result)>? Reads { get; set; }

        /// <summary>The writes that the copies do not show yet.</summary>
        public List<ScriptCall> Unapplied { get; } = [];

        /// <summary>True if a key is not copied, so that a replica must rehearse each command behind all <see cref="Writes"/>.</summary>
        public bool NeedsReplica { get; set; }

        /// <summary>The cost of these rehearsals, as a number of copied records.</summary>
        public long ReplicaCost { get; set; }

        /// <summary>The cost at which the next attempt to copy the large keys is made.</summary>
        public long NextCopyCost { get; set; } = 128;

        /// <summary>The writes of two sets have no key in common, so their order does not matter.</summary>
        public KeySet Absorb(KeySet other)
        {
            other.Keys.ForEach(key => key.Set = this);
            Keys.AddRange(other.Keys);
            Writes.AddRange(other.Writes);
            Unapplied.AddRange(other.Unapplied);
            NeedsReplica |= other.NeedsReplica;
            return this;
        }
    }
}
