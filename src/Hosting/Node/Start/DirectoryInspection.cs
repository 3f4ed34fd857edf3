using System.Globalization;
using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Reads a whole data directory with the code of a starting node, and reports what it holds and what is damaged. All changes that a start
/// would make stay in memory.
/// </summary>
/// <remarks>Invariant: the directory is the same afterwards (DoctorTests).</remarks>
internal sealed class DirectoryInspection
{
    /// <summary>Remedy for data that other nodes may have.</summary>
    public const string FromPeers = $"{Advice.Rejoin}. Keep the old directory until the cluster is whole";

    /// <summary>Remedy for data that no other node has.</summary>
    public const string FromBackup = $"no other node has this data: {Advice.Restore}";

    private const string KeepReadable = "copy the directory, then start the node: it serves all that is readable";

    private readonly OverlayFileSystem _files;
    private readonly IFileSystem _disk;
    private readonly string _path;
    private readonly DirectoryReport _report;
    private readonly MasterKey? _master;
    private readonly Action<string> _progress;
    private KeyRing? _keys;

    // Keys and bytes of each partition.
    private readonly Dictionary<uint, (long Keys, long Bytes)> _partitions = [];
    private readonly Dictionary<uint, ulong> _applied = [];
    private readonly List<TenantRecordOf> _records = [];
    private readonly List<UnreadableKeys> _unreadable = [];

    private DirectoryInspection(IFileSystem disk, string path, MasterKey? master, Action<string> progress)
    {
        (_disk, _files, _path, _master, _progress) = (disk, new OverlayFileSystem(disk), path, master, progress);
        _report = new DirectoryReport { Path = path };
    }

    /// <summary>Returns the directories of nodes at a path: the path itself, or those in it, as in the directory of <c>raftkv dev</c>.</summary>
    public static IReadOnlyList<string> Find(IFileSystem files, string path)
    {
        path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (!files.DirectoryExists(path))
            return [];
        return IsNode(files, path) ? [path]
            : [.. files.List(path).Select(name => Path.Combine(path, name)).Where(inside => files.DirectoryExists(inside) && IsNode(files, inside))];
    }

    /// <summary>Examines the directory of one node. Calls <paramref name="progress"/> with a few words before each long step.</summary>
    /// <exception cref="UnauthorizedAccessException">The process may not read a file.</exception>
    /// <exception cref="MasterKeyException">The directory is encrypted, and the master key is missing or wrong.</exception>
    public static DirectoryReport Run(IFileSystem files, string path, MasterKey? master, Action<string> progress)
    {
        var inspection = new DirectoryInspection(files, path, master, progress);
        inspection.Run();
        return inspection._report;
    }

    private static bool IsNode(IFileSystem files, string path) =>
        files.FileExists(Path.Combine(path, IdentityFile.Name)) || files.DirectoryExists(Path.Combine(path, "wal"));

    private void Run()
    {
        if (ReadIdentity() is not var (identity, stores, level))
            return;
        (_report.Node, _report.Cluster, _report.FeatureLevel) = (identity.Name, identity.ClusterName, level);
        _report.IsEncrypted = KeyRing.Exists(_files, _path);
        if (!identity.IsFinal)
        {
            _report.Findings.Add(new("the node has never met its cluster, so the directory holds no data",
                "start the node again"));
            return;
        }

        if (_report.IsEncrypted)
        {
            if (_master is null)
                throw new MasterKeyException(
                    $"data directory {_path} is encrypted: give its master key, by --key-file FILE or the variable RAFTKV_KEY");
            _keys = KeyRing.Open(_files, _path, _master, identity.Incarnation, static () => Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        }

        Membership? members = null;
        GroupMap? groups = null;
        Check("members", () => members = MemberList.Open(_files, _path).Current, FromPeers);
        var founding = GroupMap.CreateFirst(Math.Max(1, identity.Groups), identity.FounderCount);
        Check("groups", () => groups = GroupList.Open(_files, _path, founding).Current, FromPeers);
        Check("peers", () => PeerRegistry.Open(_files, Path.Combine(_path, PeerRegistry.Format.Name)), FromPeers);
        Check("starts", () => StartRegistry.Begin(_files, Path.Combine(_path, StartRegistry.Format.Name), 1).Dispose(), FromPeers);
        _report.Members = [.. members?.Members.Select(m => m.Name) ?? []];
        // Without the lists, the remedy must not assume that other nodes have the data.
        bool CanOthersRepair(int store, IReadOnlyDictionary<uint, WalRecoveredGroup>? intactLog) =>
            members is not null && groups is not null && groups.FindUnrepairable(store, stores, identity.Number, members, intactLog) is null;
        var lastResort = members is null || groups is null || groups.DependsOn(identity.Number, members) ? FromBackup : Advice.RejoinOrRestore;
        var remedy = Enumerable.Range(0, stores).All(store => CanOthersRepair(store, null)) ? FromPeers : lastResort;
        var log = ReadLog(identity, remedy, out var isLogIntact);
        for (var store = 0; store < stores; store++)
            ReadStore(store, CanOthersRepair(store, isLogIntact ? log : null), lastResort, log);
        foreach (var group in log?.Values.Where(g => g.LastIndex > 0 && !_applied.ContainsKey(g.Group)) ?? [])
            AddGroup(group.Group, group, default, 0, 0, null);
        _report.Groups.Sort((a, b) => a.Group.CompareTo(b.Group));
        AddTenants();
        _unreadable.ForEach(AddFindings);
        if (_report.IsSound)
            Rehearse(members!.Find(identity.Number), remedy);
    }

    /// <summary>Files that are each intact can still be refused together.</summary>
    private void Rehearse(Member? self, string remedy)
    {
        _progress("rehearsing a start");
        var refusal = self is null ? new("the file 'members' does not list this node", remedy)
            : StartRehearsal.FindRefusal(_disk, _path, self, _report.IsEncrypted ? _master : null, remedy);
        if (refusal is not null)
            _report.Findings.Add(refusal);
    }

    private (NodeIdentity Identity, int Stores, int Level)? ReadIdentity()
    {
        try
        {
            var inside = _files.List(_path).Where(n => n == "wal" || n.StartsWith("store-", StringComparison.Ordinal))
                .Select(n => Path.Combine(_path, n)).Where(_files.DirectoryExists);
            DataFormats.Check(_files, [_path, .. inside]);
            if (AtomicFile.ReadDurable(_files, Path.Combine(_path, IdentityFile.Name), IdentityFile.MaxBytes) is { } content)
                return IdentityFile.Decode(_path, content);
            _report.Findings.Add(new("the file 'identity' is missing, so no node can use the directory",
                $"restore the file from a copy; or {FromPeers}"));
        }
        catch (UnsupportedFormatException e)
        {
            _report.Findings.Add(new(Sentence(e), "use the version of RaftKv that wrote the directory, or a later one"));
        }
        catch (Exception e) when (e is DataDirectoryException or InvalidDataException)
        {
            _report.Findings.Add(new(Sentence(e), $"restore the file from a copy; or {FromPeers}"));
        }

        return null;
    }

    private void Check(string file, Action read, string remedy)
    {
        try
        {
            read();
        }
        catch (Exception e) when (e is DataDirectoryException or InvalidDataException or FileNotFoundException)
        {
            _report.Findings.Add(new(e is DataDirectoryException ? Sentence(e) : $"the file '{file}' is damaged: {Sentence(e)}", remedy));
        }
    }

    private IReadOnlyDictionary<uint, WalRecoveredGroup>? ReadLog(NodeIdentity identity, string remedy, out bool isIntact)
    {
        isIntact = false;
        var directory = Path.Combine(_path, "wal");
        _report.LogBytes = BytesOf(directory);
        _progress("reading the log");
        try
        {
            using var log = WriteAheadLog.Open(
                _files, directory, new WalOptions { CreateIfMissing = false, Keys = _keys }, NodeStarter.WalIdentityOf(identity));
            if (log.Recovery.LeftOutDamage is { } damage)
                _report.Findings.Add(new($"the write-ahead log is damaged: {damage}",
                    "check the disk and copy the directory, then start the node: it leaves out the damaged part, unless it needs these entries"));
            if (log.Recovery.RepairedDamage is { } repaired)
                _report.Findings.Add(new(repaired, "check the disk, then start the node: it writes the header again"));
            isIntact = log.Recovery.LeftOutDamage is null;
            return log.Recovery.Groups;
        }
        catch (Exception e) when (e is WalDamagedException or WalForeignDataException)
        {
            _report.Findings.Add(new(Sentence(e), remedy));
            return null;
        }
    }

    private void ReadStore(int number, bool hasPeers, string lastResort, IReadOnlyDictionary<uint, WalRecoveredGroup>? log)
    {
        var directory = Path.Combine(_path, $"store-{number}");
        var remedy = !hasPeers ? lastResort
            : log is null ? FromPeers
            : "start the node while the other nodes run: it gets the data from them. If they are all damaged too, restore a backup";
        if (!_files.DirectoryExists(directory))
        {
            _report.Findings.Add(new($"the directory 'store-{number}' is missing", remedy));
            return;
        }

        _progress($"reading store {number}");
        var bytes = BytesOf(directory);
        if (DamagedStore.Exists(_files, directory))
            _report.Findings.Add(new($"'store-{number}' holds files of a damaged store, which the node has replaced",
                "keep the node running until it has all data from the other nodes; it then deletes these files"));
        // New parities would stay in memory: 3 % of the store.
        var options = FasterStoreOptions.ForTools with { IsSynchronous = true, Keys = _keys, WritesParities = false };
        try
        {
            var newest = Checkpoints().LastOrDefault();
            using var store = FasterStateStore.Open(_files, directory, options);
            // A start deletes damaged checkpoints that are newer than the one that it uses.
            if (newest is not null && !_files.FileExists(Path.Combine(directory, newest)))
                _report.Findings.Add(new($"the newest checkpoint of 'store-{number}' is damaged, and an earlier one is intact",
                    $"copy the directory, delete any 'store-{number}/keys.*', then start the node: it replays its log"
                        + (hasPeers ? ", or gets the data from the other nodes" : "")));
            foreach (var group in store.Groups.ToList())
                ReadGroup(store.Open(group), log, remedy);
            _report.Stores.Add(new(number, bytes, IsIntact: true));
        }
        catch (Exception e) when (e is StoreDamagedException or InvalidDataException)
        {
            _report.Stores.Add(new(number, bytes, IsIntact: false));
            var isReadable = e is StoreDamagedException && TryFindUnreadable(directory, options with { KeepsDamage = true });
            _report.Findings.Add(new(Sentence(e), isReadable && !hasPeers ? KeepReadable : remedy));
        }

        IEnumerable<string> Checkpoints() => _files.List(directory).Where(n => n.StartsWith("manifest-", StringComparison.Ordinal));
    }

    /// <summary>False if a damaged page has no key file, so that its keys are unknown.</summary>
    private bool TryFindUnreadable(string directory, FasterStoreOptions options)
    {
        try
        {
            using var store = FasterStateStore.Open(_files, directory, options);
            if (store.Groups.Contains(NodeConfiguration.MetaGroup))
                ReadCatalogue(store.Open(NodeConfiguration.MetaGroup));
            _unreadable.AddRange(UnreadableKeys.Find(store));
            return true;
        }
        catch (Exception e) when (e is StoreDamagedException or UnreadableRecordException)
        {
            return false;
        }
    }

    private void AddFindings(UnreadableKeys keys)
    {
        var tenant = keys.Partition == 0 ? TenantRecord.Default
            : _records.Find(known => known.Record.Partitions.Any(p => p.Number == keys.Partition)).Name;
        var owner = keys.Group == NodeConfiguration.MetaGroup ? "the list of tenants"
            : tenant is null ? $"partition {keys.Partition}" : $"tenant {tenant}";
        var names = string.Join(", ", keys.Names.Select(name => $"'{name}'"))
            + (keys.Count > keys.Names.Count ? $" and {keys.Count - keys.Names.Count} more" : "");
        if (keys.Count > 0)
            _report.Findings.Add(new($"{owner} has lost the saved values of these keys: {names}",
                "if the running node still cannot read such a key, write it again or delete it, alone and outside a transaction"));
        if (keys.OtherRecords > 0)
            _report.Findings.Add(new($"{owner} has lost {keys.OtherRecords} records of collections, locks or the node",
                "unless another node has them, restore a backup"));
    }

    private void ReadGroup(IGroupState state, IReadOnlyDictionary<uint, WalRecoveredGroup>? log, string remedy)
    {
        // A start loads the records of the group itself, and reads no others.
        _ = new StateMachine(state);
        var (keys, bytes) = (0L, 0L);
        foreach (var partition in state.Partitions)
        {
            var space = new Space(partition, Keyspace.User);
            var (count, size) = (state.Count(space), state.DataBytes(space) + state.DataBytes(space with { Keyspace = Keyspace.Elements }));
            (keys, bytes) = (keys + count, bytes + size);
            if (state.Group == NodeConfiguration.MetaGroup)
                continue;
            var before = _partitions.GetValueOrDefault(partition);
            _partitions[partition] = (before.Keys + count, before.Bytes + size);
        }

        var recovered = log?.GetValueOrDefault(state.Group);
        _applied[state.Group] = state.Applied.Index;
        AddGroup(state.Group, recovered, state.Applied, keys, bytes, state.ComputeHash().ToString("x16", CultureInfo.InvariantCulture));
        if (log is not null && recovered is null && state.Applied.Index > 0)
            _report.Findings.Add(new($"the store holds group {state.Group}, and the log does not: the log is that of another time", FromPeers));
        else if (recovered is not null && state.Applied.Index < recovered.StartIndex)
            _report.Findings.Add(new($"group {state.Group} lacks the entries {state.Applied.Index + 1} to {recovered.StartIndex}", remedy));
        if (state.Group == NodeConfiguration.MetaGroup)
            ReadCatalogue(state);
    }

    private void AddGroup(uint group, WalRecoveredGroup? log, AppliedPosition applied, long keys, long bytes, string? hash) => _report.Groups.Add(new(
        group, log?.Term ?? applied.Term, applied.Index, (log?.StartIndex ?? applied.Index) + 1, log?.LastIndex ?? applied.Index, keys, bytes, hash));

    private void ReadCatalogue(IGroupState state)
    {
        const string Prefix = "tenant/";
        var space = new Space(0, Keyspace.User);
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        for (var found = state.TryGetNextKey(space, Encoding.UTF8.GetBytes(Prefix), exclusive: false, key); found;
            found = state.TryGetNextKey(space, key.Span.ToArray(), exclusive: true, key))
        {
            var name = Encoding.UTF8.GetString(key.Span);
            if (!name.StartsWith(Prefix, StringComparison.Ordinal))
                return;
            value.Clear();
            state.Read(space, key.Span, value, out _);
            try
            {
                _records.Add(new(name[Prefix.Length..], TenantRecord.Read(value.Span)));
            }
            catch (JsonException e)
            {
                _report.Findings.Add(new($"the record of tenant {name[Prefix.Length..]} cannot be read: {Sentence(e)}",
                    "use the version of RaftKv that wrote the directory"));
            }
        }
    }

    private void AddTenants()
    {
        if (_applied.Count == 0)
            return;
        var rest = _partitions.GetValueOrDefault(0U);
        _report.Tenants.Add(new(TenantRecord.Default, rest.Keys, rest.Bytes));
        foreach (var (name, record) in _records)
        {
            var held = record.Partitions.Select(p => _partitions.GetValueOrDefault(p.Number)).ToList();
            _report.Tenants.Add(new(name, held.Sum(p => p.Keys), held.Sum(p => p.Bytes)));
        }
    }

    private long BytesOf(string directory)
    {
        var bytes = 0L;
        foreach (var name in _disk.DirectoryExists(directory) ? _disk.List(directory) : [])
        {
            if (!_disk.FileExists(Path.Combine(directory, name)))
                continue;
            using var file = _disk.OpenForReading(Path.Combine(directory, name));
            bytes += file.Length;
        }

        return bytes;
    }

    private static string Sentence(Exception e) => e.Message.TrimEnd('.');

    private readonly record struct TenantRecordOf(string Name, TenantRecord Record);
}
