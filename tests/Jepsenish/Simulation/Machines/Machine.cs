using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Oracles;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>A computer with a disk, clocks and at most one process at a time.</summary>
internal sealed class Machine
{
    private readonly SeededRandom _random;
    private readonly SeededRandom _writeBack;

    public Machine(ulong number, Scheduler scheduler, SimulationOptions options)
    {
        Number = number;
        var keys = Randomness.Fork(options.Seed, "master keys", number);
        Keys = keys.Chance(options.EncryptedPerMille) ? new MachineKeys(keys) : null;
        Ledger = NewLedger();
        _random = Randomness.Fork(options.Seed, "machine", number);
        _writeBack = Randomness.Fork(options.Seed, "write-back", number);
        var drift = options.DriftPerMillion == 0 ? 0 : _random.Between(-options.DriftPerMillion, options.DriftPerMillion);
        if (options.SlowClock != 0)
            drift = number == options.SlowClock ? -options.DriftPerMillion : options.DriftPerMillion;
        Clock = new MachineClock(scheduler, drift, (int)number <= options.ClockErrors.Count ? options.ClockErrors[(int)number - 1] : 0);
        Clock.Restart(_random.Time(1, 1L << 40));
        Faults = new DiskFaults(_random, powerCut => Death = powerCut ? Machines.Death.PowerCut : Machines.Death.Kill);
    }

    /// <summary>Number of the node on this machine.</summary>
    public ulong Number { get; }

    /// <summary>Name of the node.</summary>
    public string Name => $"n{Number}";

    /// <summary>Clocks of the machine.</summary>
    public MachineClock Clock { get; }

    /// <summary>Disk of the machine.</summary>
    public SimulatedFileSystem Disk { get; private set; } = new();

    /// <summary>Durable content of the disk.</summary>
    public DurableLedger Ledger { get; private set; }

    /// <summary>Master keys of the node; null if its data is not encrypted.</summary>
    public MachineKeys? Keys { get; }

    /// <summary>Faults of the disk.</summary>
    public DiskFaults Faults { get; }

    /// <summary>Running process; null for none.</summary>
    public Process? Process { get; set; }

    /// <summary>The process is suspended until this time.</summary>
    public long PausedUntil { get; set; }

    /// <summary>Time that each turn takes while its shard runs a long command.</summary>
    public long SliceTime { get; set; }

    /// <summary>Set if the process or the machine has ended within the current step. The caller handles it.</summary>
    public Death? Death { get; set; }

    /// <summary>True if durable data was changed or lost. The node may then refuse to continue.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>True if the disk was replaced.</summary>
    public bool WasWiped { get; private set; }

    /// <summary>True if the machine stays broken when all other faults end.</summary>
    public bool IsGivenUp { get; set; }

    /// <summary>True if the node has rightly told its operator to start it with an empty data directory.</summary>
    public bool NeedsNewDirectory { get; set; }

    /// <summary>True if a process on the machine had a final identity.</summary>
    public bool IsFounded { get; set; }

    /// <summary>A user key that the store of this process cannot handle, as a simulated defect; null for none.</summary>
    public byte[]? Poison
    {
        get;
        set
        {
            field = value;
            WasPoisoned |= value is not null;
        }
    }

    /// <summary>True if the program on this machine has no custom commands, so that its replicas halt at their calls.</summary>
    public bool LacksCommands
    {
        get;
        set
        {
            field = value;
            WasPoisoned |= value;
        }
    }

    /// <summary>Bytes that the node's memory budget counts as indexes. The simulated store reports none.</summary>
    public long IndexBytes { get; set; }

    /// <summary>True if the machine ever had such a key or such a program.</summary>
    public bool WasPoisoned { get; private set; }

    /// <summary>Groups whose state on this machine is wrong, until a checkpoint contains a correct one.</summary>
    public HashSet<uint> WrongStates { get; } = [];

    /// <summary>Groups whose checkpointed state was damaged, until a checkpoint contains them again.</summary>
    public HashSet<uint> LostStates { get; } = [];

    /// <summary>True if the machine ever had a damaged store, or has dropped a state.</summary>
    public bool HadDamagedStore { get; private set; }

    /// <summary>True until all damaged and wrong states are replaced.</summary>
    public bool HasBadState => WrongStates.Count + LostStates.Count > 0;

    /// <summary>Number of processes started.</summary>
    public int Starts { get; set; }

    /// <summary>Cuts the power. Unsynced data is partially lost.</summary>
    public void CutPower()
    {
        Disk = Disk.Crash(_random.Next());
        Ledger.OnPowerCut(Disk);
        Clock.Restart(_random.Time(1, 1L << 40));
    }

    /// <summary>
    /// Continues after the end of a process. The next process reads the page cache. Sometimes the kernel has failed to write it back
    /// meanwhile, without a process to notice.
    /// </summary>
    public void KeepPageCache()
    {
        if (!_writeBack.Chance(300))
            return;
        Disk.FailWriteBack();
        Ledger.OnForgotten(null);
    }

    /// <summary>Decides whether the machine restarts after a process has met a failing disk.</summary>
    public bool IsRestartedAfterFailure() => _writeBack.Chance(400);

    /// <summary>Replaces the disk by an empty one.</summary>
    public void Wipe() => (Disk, Ledger, IsDamaged, WasWiped) = (new SimulatedFileSystem(), NewLedger(), true, true);

    /// <summary>Removes the log files and keeps their directory.</summary>
    public void LoseLog()
    {
        IsDamaged = true;
        if (!Disk.DirectoryExists("/data/wal"))
            return;
        foreach (var file in Disk.List("/data/wal"))
            Disk.Drop($"/data/wal/{file}");
    }

    /// <summary>Removes the log of a node that no other node has relied on.</summary>
    public void RemoveLog()
    {
        if (Ledger.HasPromised)
            throw new SimulationViolationException($"node {Number} removes a log that holds terms and votes");
        Ledger = NewLedger();
    }

    /// <summary>Returns a checksum over all complete files of the node.</summary>
    public uint ComputeChecksum()
    {
        var checksum = 0u;
        foreach (var file in Directories().SelectMany(d => Disk.List(d).Order(StringComparer.Ordinal).Select(n => $"{d}/{n}"))
            .Where(f => Disk.FileExists(f) && !f.EndsWith(AtomicFile.TemporarySuffix, StringComparison.Ordinal)))
            checksum = Crc32C.Append(Crc32C.Append(checksum, Encoding.UTF8.GetBytes(file)), Disk.ReadAll(file));
        return checksum;
    }

    /// <summary>Changes a bit of a file.</summary>
    public string? Rot()
    {
        var files = Directories().SelectMany(d => Disk.List(d).Select(n => $"{d}/{n}").Where(Disk.FileExists))
            .Where(f => Disk.ReadAll(f).Length > 0).ToList();
        if (files.Count == 0)
            return null;
        IsDamaged = true;
        var file = _random.Pick(files);
        Disk.FlipBit(file, (long)(_random.Next() % ((ulong)Disk.ReadAll(file).Length * 8)));
        return file;
    }

    /// <summary>
    /// Changes a bit in each checkpoint of the stores, or makes a sector unreadable. The log stays intact, so the node keeps its promises.
    /// </summary>
    /// <returns>False if there is no checkpoint.</returns>
    public bool DamageStores(IEnumerable<uint> groups)
    {
        var files = Directories().Where(d => d.Contains("store-", StringComparison.Ordinal))
            .SelectMany(d => Disk.List(d).Where(n => n.StartsWith("checkpoint-", StringComparison.Ordinal)).Select(n => $"{d}/{n}")).ToList();
        foreach (var file in files)
        {
            var bit = (long)(_random.Next() % ((ulong)Disk.ReadAll(file).Length * 8));
            if (bit % 2 == 0)
                Disk.FlipBit(file, bit);
            else
                Disk.SpoilSector(file, bit / 8);
        }

        if (files.Count == 0)
            return false;
        HadDamagedStore = true;
        foreach (var group in groups.Where(g => Ledger.Group(g).CheckpointedIndex > 0))
        {
            LostStates.Add(group);
            Ledger.Group(group).OnStoreLost();
        }

        return true;
    }

    /// <summary>A replica has dropped its state to make room for a snapshot.</summary>
    public void OnStateDropped(uint group)
    {
        HadDamagedStore = true;
        LostStates.Add(group);
    }

    /// <summary>Makes the log unreadable as far as it is written now. Returns false if there is too little of it.</summary>
    /// <param name="share">Chance of each segment, in thousandths.</param>
    public bool LoseLogSectors(int share)
    {
        const int Sector = 4096;
        var any = false;
        foreach (var name in Disk.DirectoryExists("/data/wal") ? Disk.List("/data/wal").Where(n => n.EndsWith(".seg", StringComparison.Ordinal)) : [])
        {
            var written = Disk.ReadAll($"/data/wal/{name}").AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
            if (!_random.Chance(share))
                continue;
            // Behind the header, and without the sector to which the log writes next.
            for (var at = WalSegmentHeader.Size; at + Sector <= written; at += Sector, any = true)
                Disk.SpoilSector($"/data/wal/{name}", at);
        }

        return any;
    }

    /// <summary>Makes segments of the log unreadable in a random run, in which the node may then stop.</summary>
    public bool DamageLogSectors() => LoseLogSectors(500) && (IsDamaged = true);

    /// <summary>Misdirects the next write.</summary>
    public void MisdirectWrite()
    {
        IsDamaged = true;
        Faults.ArmMisdirection();
    }

    private DurableLedger NewLedger() => new(Keys is null ? null : header => Keys.Open(Disk, header), ReadHeader, () => IsDamaged);

    private byte[] ReadHeader(string path)
    {
        var header = new byte[WalSegmentHeader.Size];
        using var file = Disk.Open(path, OpenMode.Existing);
        file.Read(0, header);
        return header;
    }

    private IEnumerable<string> Directories() =>
        new[] { "/data", "/data/wal", "/data/store-0", "/data/store-1", "/data/store-2" }.Where(Disk.DirectoryExists);
}

/// <summary>Ways in which a process ends unexpectedly.</summary>
internal enum Death
{
    /// <summary>The process was killed.</summary>
    Kill,

    /// <summary>The machine lost power.</summary>
    PowerCut,
}
