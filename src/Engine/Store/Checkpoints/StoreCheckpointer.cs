using FASTER.core;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Takes checkpoints. FASTER writes the log; then the maintenance thread syncs and checks it and writes the manifest.
/// The shard's thread starts a checkpoint and polls it.
/// </summary>
/// <remarks>
/// Invariant: a checkpoint contains whole entries. <see cref="Begin"/> returns after FASTER has fixed the tail of the
/// log, so no later record is below it (StoreEquivalenceProperties).
/// Invariant: the log and its directory are synced before the manifest is written. Older checkpoints are deleted
/// last, after log and manifest were read back (StoreEquivalenceProperties).
/// Invariant: everything that the previous checkpoint needs stays until this one is durable (FullStoreTests).
/// </remarks>
internal sealed class StoreCheckpointer(
    IFileSystem files,
    string directory,
    StoreManifest last,
    FasterKV<SpanByte, SpanByte> kv,
    ClientSession<SpanByte, SpanByte, Empty, Empty, Empty, StoreFunctions> session,
    CheckpointMetadata metadata,
    HybridLogDevice device,
    WrittenLog written,
    KeyRing? keys,
    DiskReserve reserve,
    WorkerThread? writer,
    WorkerThread? maintenance)
{
    private StoreManifest _last = last;
    private StoreManifest? _current;
    private bool _isSaving;
    private Outcome? _outcome;

    /// <summary>Begin and end of the log that the last checkpoint needs, in whole blocks. Thread-safe.</summary>
    public (long Begin, long End) DurableLog =>
        Volatile.Read(ref _last) is var last ? (StoreRecovery.BlockStart(last.Begin), StoreRecovery.BlockStart(last.Tail)) : default;

    /// <summary>The newest durable checkpoint.</summary>
    public StoreManifest Last => _last;

    /// <summary>True while a checkpoint is being taken.</summary>
    public bool IsRunning => _current is not null;

    /// <summary>Unit in which the disk space below the log's begin is freed: a power of two.</summary>
    public required long FreedUnitBytes { get; init; }

    /// <summary>Starts a checkpoint of all records written so far.</summary>
    public void Begin(IReadOnlyList<ManifestGroup> groups, long serial, long keys, long indexBytes, uint nextIncarnation)
    {
        var tail = kv.Log.TailAddress;
        using var slot = EpochSlot.Hold();
        Guid token;
        // FASTER completes the previous checkpoint on the last thread that leaves it. That can be a reader's thread
        // that waits for a processor.
        for (var wait = default(SpinWait); !kv.TryInitiateHybridLogCheckpoint(out token, CheckpointType.FoldOver); wait.SpinOnce())
        {
            Invariant.That(writer is not null, "FASTER is taking a checkpoint that the store did not ask for");
            device.ThrowIfFailed();
            session.Refresh();
        }

        // This thread is the only one that writes, and it is between two entries. The loop waits for the current reads of other threads,
        // which takes microseconds: a thread that waits for the disk has left FASTER's epoch.
        while (kv.SystemState.Phase is not (Phase.WAIT_FLUSH or Phase.PERSISTENCE_CALLBACK or Phase.REST))
        {
            device.ThrowIfFailed();
            session.Refresh();
        }

        Invariant.That(kv.Log.TailAddress == tail, $"the log grew from {tail} to {kv.Log.TailAddress} while a checkpoint began");
        _current = _last with
        {
            Sequence = _last.Sequence + 1,
            Begin = kv.Log.BeginAddress,
            Tail = serial == 0 ? 0 : tail,
            Serial = serial,
            Keys = keys,
            IndexBytes = indexBytes,
            NextIncarnation = nextIncarnation,
            Token = token,
            Groups = groups,
        };
    }

    /// <summary>Continues the checkpoint. Returns it once it is durable, else null.</summary>
    public CompletedCheckpoint? Poll()
    {
        if (_current is null)
            return null;
        if (!_isSaving)
            StartSavingWhenFlushed(_current);
        device.ThrowIfFailed();
        if (Volatile.Read(ref _outcome) is not { } outcome)
            return null;
        _outcome = null;
        _isSaving = false;
        _current = null;
        if (outcome.Error is DiskFullException full)
        {
            // Makes room for the next attempt: the log is written already, and a manifest is small.
            if (full is not (FileInUseException or { InnerException: OutOfMemoryException }))
                reserve.Release();
            throw full;
        }

        if (outcome.Error is { } error)
            device.Fail(error);
        device.ThrowIfFailed();
        Volatile.Write(ref _last, outcome.Manifest);
        return new CompletedCheckpoint(_last.Groups.ToDictionary(group => group.Group, group => group.Applied));
    }

    private void StartSavingWhenFlushed(StoreManifest current)
    {
        using var slot = EpochSlot.Hold();
        session.Refresh();
        // FASTER waits for nothing if a snapshot has made the log read-only up to its tail before. That part may still be in memory.
        if (written.End < current.Tail || metadata.TakeMetadata() is not { } bytes)
            return;
        _isSaving = true;
        if (writer is null || maintenance is null)
        {
            Volatile.Write(ref _outcome, Save(current, bytes, ReadLastBlock(current.Tail)));
            return;
        }

        // The writer thread reads the last block, because it writes that block again as the log grows.
        writer.Post(() =>
        {
            var lastBlock = ReadLastBlock(current.Tail);
            maintenance.Post(() => Volatile.Write(ref _outcome, Save(current, bytes, lastBlock)));
        });
    }

    private (byte[] Bytes, IOException? Error) ReadLastBlock(long tail)
    {
        try
        {
            return (device.ReadBlock(tail, (int)(tail % HybridLogDevice.BlockSize)), null);
        }
        catch (IOException exception)
        {
            return ([], exception);
        }
        catch (OutOfMemoryException exception)
        {
            return ([], AsRefusal(exception));
        }
    }

    private Outcome Save(StoreManifest current, byte[] metadataBytes, (byte[] Bytes, IOException? Error) lastBlock)
    {
        var manifest = current with { Metadata = metadataBytes, LastBlock = lastBlock.Bytes };
        try
        {
            if (lastBlock.Error is { } failure)
                return new Outcome(manifest, failure);
            device.ThrowIfFailed();
            device.Sync();
            device.Verify(StoreRecovery.BlockStart(Math.Max(_last.Tail, manifest.Begin)), StoreRecovery.BlockStart(manifest.Tail));
            manifest.Save(files, directory, keys);
            if (StoreManifest.TryLoad(files, directory, manifest.Sequence, keys) is null)
                return new Outcome(manifest, new StoreDamagedException($"manifest {manifest.Sequence} did not read back as it was written"));
            foreach (var sequence in StoreManifest.List(files, directory, withCopies: true))
            {
                if (sequence + 1 < manifest.Sequence)
                    DeleteObsolete(sequence);
            }
            device.RemoveBelow(_last.Begin & -FreedUnitBytes);
            // Last, because the checkpoint needs the disk's space more.
            device.Protect(StoreRecovery.BlockStart(Math.Max(_last.Tail, manifest.Begin)), StoreRecovery.BlockStart(manifest.Tail));
            return new Outcome(manifest, null);
        }
        catch (IOException exception)
        {
            return new Outcome(manifest, exception);
        }
        catch (OutOfMemoryException exception)
        {
            return new Outcome(manifest, AsRefusal(exception));
        }
    }

    /// <summary>As on a full disk, the previous checkpoint stays valid, and the shard tries again.</summary>
    private static DiskFullException AsRefusal(OutOfMemoryException cause) => new("the heap is full", cause);

    private void DeleteObsolete(ulong sequence)
    {
        try
        {
            StoreManifest.Delete(files, directory, sequence);
        }
        catch (FileInUseException)
        {
            // The next checkpoint lists the manifest again.
        }
    }

    private sealed record Outcome(StoreManifest Manifest, IOException? Error);
}
