using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Finds the newest intact checkpoint of a store, and makes the files match it.
/// A manifest or block on an unreadable sector counts as damaged.
/// </summary>
/// <remarks>
/// A block that cannot be restored is never skipped: an earlier version of its records may exist, and nothing shows that it was overwritten.
/// Invariant: recovery returns the state of one durable checkpoint, whatever operation a power cut interrupts
/// (StoreEquivalenceProperties).
/// Invariant: after a checkpoint was recovered, no power cut brings back the previous one. The write-ahead log may
/// have dropped the entries in between (KilledStoreTests).
/// </remarks>
internal static class StoreRecovery
{
    /// <summary>Returns the start of the block that contains an address.</summary>
    public static long BlockStart(long address) => address - address % HybridLogDevice.BlockSize;

    /// <summary>
    /// Opens a store from the newest intact manifest with an intact log. The write-ahead log must reach back to an earlier manifest. A new
    /// directory gets a manifest before the first file of the log. So a log without a manifest is damage, not a new store.
    /// </summary>
    /// <param name="create">Creates a store that has not read its log yet.</param>
    /// <param name="load">Reads the keys. Throws <see cref="StoreDamagedException"/> if a block cannot be restored.</param>
    /// <param name="start">Called for the store that is returned. No file is cut or deleted before that store is loaded.</param>
    /// <exception cref="StoreDamagedException">There is no intact checkpoint.</exception>
    /// <exception cref="UnsupportedFormatException">The newest manifest is of a later format, or of another version of FASTER.</exception>
    public static TStore OpenNewest<TStore>(
        IFileSystem files, string directory, FasterStoreOptions options, Func<StoreManifest, TStore> create, Action<TStore, StoreManifest> load,
        Action<TStore, StoreManifest> start)
        where TStore : IDisposable
    {
        MakeDirectoryDurable(files, directory);
        var sequences = StoreManifest.List(files, directory);
        var created = sequences.Count == 0 ? Create(files, directory, options) : null;
        var reasons = new List<string>();
        foreach (var sequence in created is null ? sequences : [created.Sequence])
        {
            if (reasons.Count > 0)
                Sometimes.Reached(Sometimes.CheckpointDamaged);
            var manifest = created ?? StoreManifest.TryLoad(files, directory, sequence, options.Keys);
            if (manifest is null)
            {
                reasons.Add($"manifest {sequence} is damaged");
                continue;
            }
            CheckSizes(manifest, options);
            CheckpointMetadata.CheckFormat(directory, manifest.Metadata);
            var store = create(manifest);
            var isStarted = false;
            try
            {
                if (FindDamage(() => load(store, manifest)) is { } damage)
                    reasons.Add($"checkpoint {sequence}: {damage.Message}");
                else if (reasons.Count > 0 && !CanReplayFrom(manifest, options))
                    reasons.Add($"checkpoint {sequence} is older than the log");
                else
                {
                    foreach (var reason in reasons)
                        options.OnCheckpointSkipped?.Invoke(reason);
                    if (created is null)
                        UseManifest(files, directory, sequences, manifest, options.Keys);
                    start(store, manifest);
                    isStarted = true;
                    return store;
                }
            }
            finally
            {
                if (!isStarted)
                    store.Dispose();
            }
        }
        throw new StoreDamagedException($"no checkpoint in {directory} is intact: {string.Join("; ", reasons)}");
    }

    /// <summary>
    /// Makes a store's directory and all names in it durable. A killed process may have left a manifest's name in the page cache
    /// only. The write-ahead log may drop entries because of that manifest, so a power cut must not remove it.
    /// </summary>
    public static void MakeDirectoryDurable(IFileSystem files, string directory)
    {
        if (!files.DirectoryExists(directory))
            files.CreateDirectory(directory);
        files.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(directory)) ?? directory);
        files.SyncDirectory(directory);
    }

    /// <summary>
    /// Cuts the log on disk behind the last block of the checkpoint, and restores that block from the manifest. The
    /// block keeps its space meanwhile: on a full disk, another program could take it.
    /// </summary>
    public static void RestoreLog(HybridLogDevice device, StoreManifest manifest)
    {
        // A crash may have lost the redundancy of the last blocks. If a later checkpoint was damaged, it includes blocks that are cut off now.
        device.Protect(BlockStart(manifest.Tail), BlockStart(manifest.Tail));
        device.CutAt(manifest.Tail);
        if (manifest.LastBlock.Length == 0)
            return;
        var block = new byte[HybridLogDevice.BlockSize];
        manifest.LastBlock.CopyTo(block, 0);
        device.WriteNow(BlockStart(manifest.Tail), block);
        device.Sync();
    }

    /// <summary>Returns the space of a stored key. False if the record is garbage.</summary>
    public static bool TryGetSpace(IReadOnlyDictionary<Incarnation, StoreSpace> spaces, ReadOnlySpan<byte> storedKey, out StoreSpace space) =>
        spaces.TryGetValue(Incarnation.Read(storedKey), out space!);

    private static StoreManifest Create(IFileSystem files, string directory, FasterStoreOptions options)
    {
        if (HybridLogSegments.List(files, directory).Count > 0)
            throw new StoreDamagedException($"{directory} contains a store's log but no manifest");
        var sequence = DamagedStore.FirstSequence(files, directory);
        var manifest = new StoreManifest { PageBytes = options.PageBytes, SegmentBytes = options.SegmentBytes, Sequence = sequence };
        manifest.Save(files, directory, options.Keys);
        return manifest;
    }

    private static void CheckSizes(StoreManifest manifest, FasterStoreOptions options)
    {
        if (manifest.PageBytes != options.PageBytes || manifest.SegmentBytes != options.SegmentBytes)
        {
            throw new ArgumentException(
                $"the store was created with PageBytes {manifest.PageBytes} and SegmentBytes {manifest.SegmentBytes}, "
                + $"not {options.PageBytes} and {options.SegmentBytes}");
        }
    }

    private static bool CanReplayFrom(StoreManifest manifest, FasterStoreOptions options) =>
        options.CanReplayFrom?.Invoke(manifest.Groups.ToDictionary(group => group.Group, group => group.Applied.Index)) != false;

    private static StoreDamagedException? FindDamage(Action load)
    {
        try
        {
            load();
            return null;
        }
        catch (StoreDamagedException damage)
        {
            return damage;
        }
    }

    /// <summary>Deletes newer manifests, which are damaged, and makes the used one durable.</summary>
    private static void UseManifest(IFileSystem files, string directory, List<ulong> sequences, StoreManifest manifest, KeyRing? keys)
    {
        var newer = sequences.Where(sequence => sequence > manifest.Sequence).ToList();
        foreach (var sequence in newer)
            StoreManifest.Delete(files, directory, sequence);
        // The log was synced before the manifest got its name. But if the last sync of the directory failed, the name may be in
        // the page cache only. So the manifest is written again.
        try
        {
            manifest.Save(files, directory, keys);
        }
        catch (DiskFullException)
        {
            // A full disk must not prevent a start. Syncing the directory is enough here:
            // names are metadata, and file systems with a journal stop if they cannot write metadata.
            files.SyncDirectory(directory);
        }
    }
}
