using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness.Backup;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The archives of a cluster's nodes, with a catalogue in memory. The test runs their rounds.</summary>
internal sealed class ArchivingNodes(SteppedTime clock, BackupPlaces places, string location, ulong cluster = 1) : IBackupRegistry
{
    private byte _value;

    public MemoryCuts Cuts { get; } = new(clock);

    public HashSet<string> Down { get; } = [];

    public HashSet<string> Removed { get; } = [];

    public ILogger Logger { get; set; } = NullLogger.Instance;

    public ClusterLife Life { get; init; } = ClusterLife.First;

    public bool HasLeader { get; set; } = true;

    /// <summary>Runs at each election and each report.</summary>
    public Action? BeforeUpdate { get; set; }

    public ArchiveOptions Options { get; set; } = new(location, TimeSpan.FromMinutes(1), TimeSpan.FromDays(7));

    public BackupsRecord Known { get; private set; } = new([]);

    public DateTimeOffset Now => clock.GetUtcNow();

    public BackupDescription Status => BackupStatus.Describe(this);

    public bool IsMember(string node) => !Removed.Contains(node);

    public bool IsWorking(string node) => IsMember(node) && !Down.Contains(node);

    public async Task<bool> TryUpdateAsync(Func<BackupsRecord, Task<BackupsRecord>> change, CancellationToken cancellationToken)
    {
        BeforeUpdate?.Invoke();
        if (HasLeader)
            Known = BackupsRecord.Read((await change(Known)).Write());
        return HasLeader;
    }

    public ArchiveKeeper Start(string node, BackupPlaces? own = null, MasterKey? master = null, bool isReleased = false) =>
        new(Options, own ?? places, node, new(Cuts, cluster, master, clock) { Life = Life }, Logger, isReleased ? null : this);

    /// <summary>In each minute a key changes, and each keeper has a round.</summary>
    public async Task RunAsync(int minutes, params ArchiveKeeper[] keepers)
    {
        for (var minute = 0; minute < minutes; minute++)
        {
            clock.Advance(TimeSpan.FromMinutes(1));
            Cuts.Put(0, [1], [++_value]);
            foreach (var keeper in keepers)
                await keeper.AddMomentAsync(CancellationToken.None);
        }
    }

    /// <summary>Verifies all backups. Returns writer and length of each chain of this cluster, or its problem.</summary>
    public async Task<string> DescribeChainsAsync(BackupPlaces? own = null, MasterKey? master = null)
    {
        var directory = await BackupDirectory.OpenAsync((own ?? places).ForReading(location), CancellationToken.None);
        var verified = await directory.VerifyAllAsync(master, (_, _) => { }, CancellationToken.None);
        var chains = verified.Moments.Where(m => m.Header.Cluster == $"{cluster:x16}").GroupBy(m => m.First.Path);
        return string.Join(' ', chains.Select(c => c.Last().Problem ?? $"{c.Last().Header.Archive}:{c.Count()}").Order(StringComparer.Ordinal));
    }
}
