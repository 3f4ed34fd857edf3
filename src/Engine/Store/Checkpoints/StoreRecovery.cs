using FASTER.core;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Opens the newest intact checkpoint of a store and rebuilds the key indexes.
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
    /// Returns the newest intact manifest with an intact log, and reads every block of that log. The write-ahead log must reach back to an
    /// earlier manifest. A new directory gets manifest 0 before the first file of the log. So a log without a manifest is damage, not a new
    /// store.
    /// </summary>
    /// <exception cref="StoreDamagedException">There is no intact checkpoint.</exception>
    /// <exception cref="UnsupportedFormatException">The newest manifest is of a later format, or of another version of FASTER.</exception>
    public static StoreManifest LoadNewestManifest(IFileSystem files, string directory, FasterStoreOptions options)
    {
        MakeDirectoryDurable(files, directory);
        var sequences = StoreManifest.List(files, directory);
        if (sequences.Count == 0)
            return Create(files, directory, options);
        var reasons = new List<string>();
        foreach (var sequence in sequences)
        {
            if (reasons.Count > 0)
                Sometimes.Reached(Sometimes.CheckpointDamaged);
            var manifest = StoreManifest.TryLoad(files, directory, sequence, options.Keys);
            if (manifest is null)
            {
                reasons.Add($"manifest {sequence} is damaged");
                continue;
            }
            CheckSizes(manifest, options);
            CheckpointMetadata.CheckFormat(directory, manifest.Metadata);
            if (FindDamage(files, directory, manifest, options) is { } damage)
                reasons.Add($"checkpoint {sequence}: {damage.Message}");
            else if (reasons.Count > 0 && options.CanReplayFrom?.Invoke(manifest.Groups.ToDictionary(g => g.Group, g => g.Applied.Index)) == false)
                reasons.Add($"checkpoint {sequence} is older than the log");
            else
                return UseManifest(files, directory, sequences, manifest, options.Keys);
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

    /// <summary>
    /// Fills the key indexes from the log, and the expiry indexes from them. Pages are not read ahead, because all of
    /// them were read a moment ago.
    /// </summary>
    public static void RebuildIndexes(LogAccessor<SpanByte, SpanByte> log, IReadOnlyDictionary<Incarnation, StoreSpace> spaces, WorkerThread? worker)
    {
        var expiries = false;
        using (var records = log.Scan(log.BeginAddress, log.TailAddress, ScanBufferingMode.SinglePageBuffering))
        using (var recovered = new RecoveredRecords(spaces, worker))
        {
            while (records.GetNext(out var info))
            {
                var key = records.GetKey().AsReadOnlySpan();
                if (!TryGetSpace(spaces, key, out var owner) || owner.Removed.Contains(key[Incarnation.Size..], records.CurrentAddress))
                    continue;
                if (info.Tombstone)
                {
                    recovered.Add(key, default);
                    continue;
                }
                var value = records.GetValue().AsReadOnlySpan();
                var header = RecordHeader.Read(value);
                expiries |= header.ExpireAt != 0;
                recovered.Add(key, new IndexEntry(records.CurrentAddress, value.Length - RecordHeader.Size, header.ExpireAt, header.Kind));
            }
            recovered.Finish();
        }
        if (!expiries)
            return;
        foreach (var space in spaces.Values)
        {
            for (var cursor = space.Keys.First(); cursor.IsValid; cursor.Next())
            {
                if (cursor.Entry is { HasExpiry: true } entry)
                    space.AddExpiry(entry.ExpireAt, cursor.Key, entry.ValueLength, entry.Kind);
            }
        }
    }

    /// <summary>Returns the space of a stored key. False if the record is garbage.</summary>
    public static bool TryGetSpace(IReadOnlyDictionary<Incarnation, StoreSpace> spaces, ReadOnlySpan<byte> storedKey, out StoreSpace space) =>
        spaces.TryGetValue(Incarnation.Read(storedKey), out space!);

    private static StoreManifest Create(IFileSystem files, string directory, FasterStoreOptions options)
    {
        if (HybridLogSegments.List(files, directory).Count > 0)
            throw new StoreDamagedException($"{directory} contains a store's log but no manifest");
        var manifest = new StoreManifest { PageBytes = options.PageBytes, SegmentBytes = options.SegmentBytes };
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

    private static StoreDamagedException? FindDamage(IFileSystem files, string directory, StoreManifest manifest, FasterStoreOptions options)
    {
        using var device = new HybridLogDevice(
            files, directory, manifest.SegmentBytes, null, keys: options.Keys, keptFreeBytes: options.KeptFreeBytes);
        try
        {
            // An earlier version writes no copy, and no redundancy. It may have left that of blocks which it has replaced.
            device.Verify(BlockStart(manifest.Begin), BlockStart(manifest.Tail), protects: !manifest.HasCopy(files, directory));
            return null;
        }
        catch (StoreDamagedException damage)
        {
            return damage;
        }
    }

    /// <summary>Deletes newer manifests, which are damaged, and makes the used one durable.</summary>
    private static StoreManifest UseManifest(IFileSystem files, string directory, List<ulong> sequences, StoreManifest manifest, KeyRing? keys)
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

        return manifest;
    }
}
