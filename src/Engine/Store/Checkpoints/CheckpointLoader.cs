using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using FASTER.core;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Loads a checkpoint into a new FasterKV. FASTER itself recovers only its addresses and sessions. The key files, and the pages of the log
/// that have none, fill the indexes, and then the newest part of the log is read into the pages. Changes no file.
/// </summary>
internal static class CheckpointLoader
{
    /// <summary>A longer batch would not be sorted in the processor's caches. A shorter one would leave more runs to merge.</summary>
    private const int MaxBatchRecords = 1 << 15;

    /// <summary>Bytes of log for each record of a batch. So the batches of a short log take little memory.</summary>
    private const int LogBytesPerBatchRecord = 8 << 10;

    /// <summary>Pages that cannot hold one part in so many of the log stay almost empty, because few reads would gain from them.</summary>
    private const int LoadedShare = 3;

    /// <summary>Lets FASTER recover from the manifest's metadata, without reading the log.</summary>
    public static unsafe void RecoverMetadata(FasterKV<SpanByte, SpanByte> kv, CheckpointMetadata metadata, StoreManifest manifest)
    {
        var allocator = FasterInternals.Get(kv, "hlog")!;
        // FASTER takes the log below this address for recovered.
        FasterInternals.Set(allocator, "FlushedUntilAddress", manifest.Tail);

        // FASTER clears the array of the tail's page from the tail on, but a page of LogMemory is no array. It gets one that begins at the tail.
        var arrays = (byte[][])FasterInternals.Get(allocator, "values")!;
        var pointers = (long[])FasterInternals.Get(allocator, "pointers")!;
        var page = manifest.Tail / manifest.PageBytes % arrays.Length;
        var pointer = pointers[page];
        arrays[page] = GC.AllocateArray<byte>(1, pinned: true);
        pointers[page] = (long)Unsafe.AsPointer(ref arrays[page][0]) - (manifest.Tail % manifest.PageBytes);
        // FASTER writes and parses numbers in the culture of the thread.
        var culture = CultureInfo.CurrentCulture;
        CultureInfo.CurrentCulture = CultureInfo.InvariantCulture;
        try
        {
            metadata.SetMetadata(manifest.Token, WithLowestHead(manifest));
            kv.Recover(default, manifest.Token);
        }
        finally
        {
            CultureInfo.CurrentCulture = culture;
        }

        metadata.TakeMetadata();
        pointers[page] = pointer;
    }

    /// <summary>Fills the indexes, and as much of the pages as the window allows. Returns the number of entries in the hash index.</summary>
    /// <param name="hasDamage">True to leave the pages almost empty.</param>
    /// <param name="sharedBytes">Memory for key indexes and pages together. It raises the window's limit to what the indexes leave.</param>
    /// <exception cref="StoreDamagedException">A block is missing or damaged, and cannot be restored; or keys are missing or surplus.</exception>
    /// <exception cref="WrongKeyFilesException">Keys are missing or surplus, and key files may be the cause.</exception>
    public static long LoadRecords(
        FasterKV<SpanByte, SpanByte> kv, StoreManifest manifest, HybridLogDevice device, KeyFiles keyFiles, LogMemory memory, LogWindow window,
        IReadOnlyDictionary<Incarnation, StoreSpace> spaces, bool hasDamage, long sharedBytes, WorkerThread? worker)
    {
        var length = manifest.Tail - manifest.Begin;
        var batchRecords = (int)Math.Clamp(length / LogBytesPerBatchRecord, 16, MaxBatchRecords);
        var reader = new CheckpointReader(device, manifest, ((manifest.Tail / manifest.PageBytes) + 1 - kv.Log.BufferSize) * manifest.PageBytes);
        var hashes = manifest.HasChains ? new RecoveredHashIndex(kv, manifest.Keys) : null;
        using var records = new RecoveredRecords(
            spaces, manifest.Keys, batchRecords, hashes is null ? null : hashes.Add, worker, manifest.Begin, roomyBytes: sharedBytes / 2 * 3);
        var hasKeyFiles = false;
        reader.ReadLog(records.Add, isKnown: from => keyFiles.TryLoad(manifest, from, records) && (hasKeyFiles = true));
        // The merge keeps less than two processors busy. But a small window first has to know what the indexes leave.
        var pages = worker is not null && (window.Limit >= length || window.IsAtLargestWriteLimit) ? Task.Run(LoadPages) : null;
        try
        {
            records.Finish();
        }
        finally
        {
            pages?.GetAwaiter().GetResult();
        }

        // The manifest also counts the keys of a snapshot that was arriving, in spaces that it does not name.
        var keys = spaces.Values.Sum(space => space.Keys.Count);
        if (keys > manifest.Keys || keys + records.OfOtherSpaces < manifest.Keys)
        {
            throw hasKeyFiles ? new WrongKeyFilesException()
                : new StoreDamagedException($"the store's log has {keys} keys, and its manifest says {manifest.Keys}");
        }

        window.Limit = Math.Max(window.Limit, sharedBytes - spaces.Values.Sum(space => space.Usage.IndexBytes));
        if (pages is null)
            LoadPages();
        if (hashes is { IsOverfull: true })
        {
            hashes.KeepOnly(spaces.Values);
            records.Repeat(() => new CheckpointReader(device, manifest).ReadLog(records.Add, isKnown: static _ => false), hashes.Add);
        }

        return hashes?.Entries ?? 0;

        void LoadPages()
        {
            var isWorthIt = !hasKeyFiles || (!hasDamage && window.WriteLimit * LoadedShare >= length);
            var oldest = manifest.Tail - window.WriteLimit;
            // A page with a key file is loaded whole or not at all.
            if (hasKeyFiles && sharedBytes >= 4 * window.WriteLimit)
                oldest &= -manifest.PageBytes;
            var head = reader.FindHead(isWorthIt ? oldest : StoreRecovery.BlockStart(manifest.Tail));
            using (EpochSlot.Hold())
                kv.Log.ShiftHeadAddress(head, wait: true);
            Invariant.That(kv.Log.HeadAddress == head, $"FASTER's head is {kv.Log.HeadAddress}, and the pages begin at {head}");
            reader.LoadPages(head, memory, window);
        }
    }

    /// <summary>FASTER's head can only rise, and a start may load more pages than the store had at its checkpoint.</summary>
    private static byte[] WithLowestHead(StoreManifest manifest)
    {
        // Only a negative number can have other characters: the minus sign of a culture, or marks of direction beside it.
        var lines = Encoding.UTF8.GetString(manifest.Metadata).Split('\n')
            .Select(static line => Ascii.IsValid(line) ? line : '-' + string.Concat(line.Where(char.IsAsciiDigit)));
        using var text = new StreamReader(new MemoryStream(Encoding.ASCII.GetBytes(string.Join('\n', lines))));
        var info = default(HybridLogRecoveryInfo);
        info.Initialize(text);
        // FASTER reads the sessions into one member, and writes them from another.
        (info.headAddress, info.checkpointTokens) = (manifest.Begin, info.continueTokens);
        return info.ToByteArray();
    }
}
