using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>Current faults of a machine's disk.</summary>
internal sealed class DiskFaults(SeededRandom random, Action<bool> onDeath)
{
    private int _operationsToDeath = int.MaxValue;
    private bool _deathIsPowerCut;
    private bool _tearsBatch;
    private int _lastWrite;
    private bool _failsSync;
    private bool _failsWrite;
    private bool _misdirects;
    private string? _astray;
    private bool _isFollowed;

    /// <summary>Factor by which syncs are slower.</summary>
    public int Slowness { get; set; } = 1;

    /// <summary>True while the disk is also slower than the writes of the stores, so that their memory fills.</summary>
    public bool HoldsStoresUp { get; set; }

    /// <summary>True while the stores report a full disk.</summary>
    public bool IsFullForStores { get; set; }

    /// <summary>Bytes of live records above which the space of a store is critical; null for no limit.</summary>
    public long? StoreCapacity { get; set; }

    /// <summary>True while a store with critical space waits for its compaction.</summary>
    public bool IsCompacting { get; set; }

    /// <summary>True while unwritten records take all memory of the stores. A little space on the disk does not change that.</summary>
    public bool IsStoreMemoryUsedUp { get; set; }

    /// <summary>True if a store without room for entries still has its reserve, so that a write would not block.</summary>
    public bool HasStoreReserve { get; set; }

    /// <summary>End of the last sync that began on a slow disk. Mending the disk does not shorten it.</summary>
    public long SlowSyncEnd { get; set; }

    /// <summary>No sync ends before this time.</summary>
    public long HungUntil { get; set; }

    /// <summary>True if a sync or write has failed, so that the page cache cannot be trusted.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>True if a write was misdirected and no later write reveals it.</summary>
    public bool HasUnnoticedMisdirection => _astray is not null;

    /// <summary>Ends the process, or cuts the power, at the n-th disk operation from now on.</summary>
    public void DieAt(int operation, bool powerCut) => (_operationsToDeath, _deathIsPowerCut) = (operation, powerCut);

    /// <summary>True while the end set by <see cref="DieAt"/> is pending.</summary>
    public bool WillDie => _operationsToDeath != int.MaxValue;

    /// <summary>Cuts the power before the next sync of more than a sector, so that the written data may be partially present.</summary>
    public void TearNextBatch() => _tearsBatch = true;

    /// <summary>Records unsynced bytes.</summary>
    public void OnWritten(int bytes) => _lastWrite = bytes;

    /// <summary>Makes the next sync fail.</summary>
    public void ArmSync() => _failsSync = true;

    /// <summary>True if the next sync fails.</summary>
    public bool SyncFails => _failsSync;

    /// <summary>Makes the next write fail.</summary>
    public void ArmWrite() => _failsWrite = true;

    /// <summary>Misdirects the next write.</summary>
    public void ArmMisdirection() => _misdirects = true;

    /// <summary>True if the stores have free memory at a time: when the disk has written another page.</summary>
    public bool HasStoreRoom(long now) => !IsStoreMemoryUsedUp && (!HoldsStoresUp || now / (Slowness * SimulatedTime.Millisecond) % 4 == 0);

    /// <summary>Lets the stores write everything that has waited for space.</summary>
    public void FreeStores() => (IsFullForStores, IsStoreMemoryUsedUp) = (false, false);

    /// <summary>Restores the normal speed. Other faults remain.</summary>
    public void Answer() => (Slowness, HoldsStoresUp, HungUntil) = (1, false, 0);

    /// <summary>Ends all faults.</summary>
    public void Mend()
    {
        Answer();
        HasFailed = false;
        (_failsSync, _failsWrite, _misdirects, _tearsBatch, _operationsToDeath) = (false, false, false, false, int.MaxValue);
    }

    /// <summary>Counts an operation that is about to run.</summary>
    public void Count(DeviceOperation operation)
    {
        var torn = _tearsBatch && operation == DeviceOperation.Sync && _lastWrite is > 512 and < 64 << 10;
        if (!torn && (_operationsToDeath == int.MaxValue || --_operationsToDeath > 0))
            return;
        (_operationsToDeath, _tearsBatch) = (int.MaxValue, false);
        onDeath(torn || _deathIsPowerCut);
        throw new SimulatedCrashException($"it ended at a disk operation ({operation})");
    }

    public void FailSync(string path) => Fail(ref _failsSync, "syncing", path);

    public void FailWrite(string path) => Fail(ref _failsWrite, "writing", path);

    /// <summary>Returns the actual position of a write.</summary>
    public long Misdirect(string path, long offset, int length, long fileLength)
    {
        if (!_misdirects || fileLength < offset + length + 1024)
        {
            if (path == _astray)
                _isFollowed = true;
            // Only the log must detect it by the following data.
            else if (!IsOfLog(_astray))
                _astray = null;
            return offset;
        }

        (_misdirects, _astray, _isFollowed) = (false, path, false);
        return offset + (512 * random.Between(1, 2));
    }

    /// <summary>Handles a synced file.</summary>
    public void OnSynced(string path)
    {
        if (_isFollowed && path == _astray)
            _astray = null;
    }

    private static bool IsOfLog(string? path) => path?.EndsWith(".seg", StringComparison.Ordinal) is true;

    private void Fail(ref bool armed, string what, string path)
    {
        if (!armed)
            return;
        armed = false;
        HasFailed = true;
        throw new IOException($"Input/output error while {what} {path} (injected).");
    }
}
