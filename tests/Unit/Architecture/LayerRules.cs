using System.Collections.Concurrent;
using System.Text.RegularExpressions;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Layers of <c>src</c>. The table has a row for each folder, with the folders whose types it may name. A folder can use only earlier rows,
/// so the table cannot contain a circle. A folder without a row belongs to its parent's row, unless another folder of that parent has a row.
/// A type belongs to the folder that declares it, whatever its namespace is.
/// </summary>
internal static class LayerRules
{
    private const string Engine = "src/Engine", Consensus = "src/Consensus", Hosting = "src/Hosting", Server = "src/Server";
    private const string Buffers = $"{Engine}/Buffers", Io = $"{Engine}/Io", Wal = $"{Engine}/Wal", Store = $"{Engine}/Store";
    private const string Encryption = $"{Engine}/Encryption";
    private const string State = $"{Engine}/State", Commands = $"{State}/Commands", Groups = $"{Consensus}/Groups", Redis = "src/Redis";
    private const string Web = "src/AspNetCore", Http = $"{Web}/Http", Cli = $"{Server}/Cli", Ports = $"{Hosting}/Ports";

    // Folders that several rows share: for the parts of Hosting, the families of Redis commands, HTTP handlers, and the commands of raftkv.
    private static readonly string[] Client =
        [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Settings", $"{Hosting}/Api", $"{Hosting}/Requests", $"{Hosting}/Keys"];
    private static readonly string[] BackupFiles = [$"{Hosting}/Backup/Places", $"{Hosting}/Backup/Files"];
    private static readonly string[] Session = [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Api", $"{Redis}/Protocol", $"{Redis}/Execution"];
    private static readonly string[] Family = [.. Session, $"{Redis}/Commands/Common"];
    private static readonly string[] Library = [Engine, $"{Consensus}*", .. new[]
    {
        "Settings", "Api", "Requests", "Keys", "Watches", "Locks", "Transactions", "Collections", "Queues", "Audit", "Tenants", "Cluster",
        "Backup*", "Metrics", "Facade", "Indexes", "Export",
    }.Select(folder => $"{Hosting}/{folder}")];
    private static readonly string[] Handler = [.. Library, $"{Http}/Bodies", $"{Http}/Routes", $"{Http}/Responses"];
    private static readonly string[] Command =
    [
        $"{Engine}*", $"{Consensus}*", $"{Hosting}*", $"{Http}*", $"{Cli}/Processes", $"{Cli}/Tables", $"{Cli}/Texts", $"{Cli}/Terminal",
        $"{Cli}/Client",
    ];

    // A name that ends in * stands for the folder and its subfolders, as far as they have earlier rows.
    private static readonly (string Folder, string[] MayUse)[] Table =
    [
        ("src/Engine", []),
        ("src/Engine/Buffers", [Engine]),
        ("src/Engine/Budgets", [Engine]),
        ("src/Engine/Callbacks", [Engine]),
        ("src/Engine/Kernel", [Engine]),
        ("src/Engine/Sockets", [Engine, $"{Engine}/Kernel"]),
        ("src/Engine/Io", [Engine, Buffers, $"{Engine}/Kernel", $"{Engine}/Sockets"]),
        ("src/Engine/Encryption", [Engine, Io]),
        ("src/Engine/Wal", [Engine, Encryption]),
        ("src/Engine/Wal/Format", [Engine, Wal, Encryption, Buffers, Io]),
        ("src/Engine/Wal/Index", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}/Format"]),
        ("src/Engine/Wal/Write", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}/Format", $"{Wal}/Index"]),
        ("src/Engine/Wal/Read", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}/Format", $"{Wal}/Index"]),
        ("src/Engine/Wal/Compaction", [Engine, Wal, Buffers, $"{Wal}/Format", $"{Wal}/Index", $"{Wal}/Write", $"{Wal}/Read"]),
        ("src/Engine/Wal/Recovery", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}/Format", $"{Wal}/Index", $"{Wal}/Write"]),
        ("src/Engine/Wal/Log", [Engine, Wal, Buffers, Io, $"{Wal}/Format", $"{Wal}/Index", $"{Wal}/Write", $"{Wal}/Read", $"{Wal}/Compaction",
            $"{Engine}/Callbacks", $"{Wal}/Recovery"]),
        ("src/Engine/Store", [Engine, Buffers]),
        ("src/Engine/Store/Keys", [Engine, Store, Buffers]),
        ("src/Engine/Store/Snapshots", [Engine, Store, Buffers, Io]),
        ("src/Engine/Store/HybridLog", [Engine, Store, Encryption, Buffers, Io, $"{Store}/Keys"]),
        ("src/Engine/Store/Keys/Sorting", [Engine, Store, Buffers, $"{Store}/Keys"]),
        ("src/Engine/Store/Checkpoints", [Engine, Store, Encryption, Buffers, Io, $"{Store}/Keys*", $"{Store}/HybridLog"]),
        ("src/Engine/Store/Faster",
            [Engine, Store, Buffers, Io, $"{Store}/Keys", $"{Store}/HybridLog", $"{Store}/Snapshots", $"{Store}/Checkpoints"]),
        ("src/Engine/State", [Engine]),
        ("src/Engine/State/Encoding", [Engine, State, Buffers, Store]),
        ("src/Engine/State/Partitions", [Engine, State, Buffers, Store, $"{State}/Encoding"]),
        ("src/Engine/State/Locks", [Engine, State, Buffers, Store, $"{State}/Encoding"]),
        ("src/Engine/State/Changes", [Engine, State, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions"]),
        ("src/Engine/State/Transactions", [Engine, State, Buffers, Store, $"{State}/Encoding"]),
        ("src/Engine/State/Streams", [Engine, State, Buffers, $"{State}/Encoding"]),
        ("src/Engine/State/Execution",
            [Engine, State, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions", $"{State}/Locks", $"{State}/Transactions", $"{State}/Changes",
            $"{State}/Streams", $"{Engine}/Io", $"{Store}/Keys"]),
        ("src/Engine/State/Sessions", [Engine, State, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands", [Engine, State, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Strings", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Lists", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Queues", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution",
            $"{State}/Transactions"]),
        ("src/Engine/State/Commands/Elements", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution",
            $"{State}/Streams", $"{Commands}/Queues"]),
        ("src/Engine/State/Commands/Hashes", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Sets", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/HyperLogLogs", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/SortedSets", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution",
            $"{Commands}/Queues"]),
        ("src/Engine/State/Commands/Keys", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Streams", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution",
            $"{State}/Streams"]),
        ("src/Engine/State/Commands/Batches",
            [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Execution", $"{Commands}/Strings"]),
        ("src/Engine/State/Commands/Previews", [Engine, State, Commands, Buffers, $"{State}/Encoding", $"{State}/Execution", $"{Commands}/Keys",
            $"{Commands}/Elements", $"{Commands}/Lists", $"{Commands}/SortedSets", $"{Commands}/Streams", $"{Commands}/Batches", Store]),
        ("src/Engine/State/Commands/Custom", [Engine, State, Commands, Buffers, $"{State}/Encoding", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Locks", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Locks", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Watches", [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Changes",
            $"{State}/Execution"]),
        ("src/Engine/State/Commands/Transfers",
            [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions", $"{State}/Locks", $"{State}/Execution",
                $"{Commands}/Queues"]),
        ("src/Engine/State/Commands/Cuts",
            [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions", $"{State}/Execution"]),
        ("src/Engine/State/Commands/Transactions",
            [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Transactions", $"{State}/Execution", $"{Commands}/Batches"]),
        ("src/Engine/State/Commands/Control",
            [Engine, State, Commands, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions", $"{State}/Execution", $"{State}/Sessions",
            $"{State}/Transactions"]),
        ("src/Engine/State/Machine",
            [Engine, State, Buffers, Store, $"{State}/Encoding", $"{State}/Partitions", $"{State}/Transactions", $"{State}/Execution",
            $"{State}/Sessions", Commands, $"{Commands}/Strings", $"{Commands}/Keys", $"{Commands}/Batches", $"{Commands}/Control",
            $"{Commands}/Sets", $"{Commands}/HyperLogLogs",
            $"{Commands}/Lists",
            $"{Commands}/Queues",
            $"{Commands}/Streams",
            $"{Commands}/Transfers", $"{Commands}/Locks", $"{State}/Locks", $"{Commands}/Transactions", $"{Commands}/Watches",
            $"{Commands}/SortedSets",
            $"{Commands}/Previews",
            $"{Commands}/Custom", $"{Commands}/Cuts", $"{Commands}/Elements", $"{Commands}/Hashes", $"{State}/Changes"]),
        ("src/Consensus/Raft", [Engine, Buffers, Wal]),
        ("src/Consensus/Transport", [Engine, Buffers, Io, State, $"{Engine}/Sockets"]),
        ("src/Consensus/Groups", [$"{Engine}*", $"{Consensus}/Raft*", $"{Consensus}/Transport"]),
        ("src/Consensus/Groups/Clock", [$"{Engine}*", Groups]),
        ("src/Consensus/Groups/Peers", [$"{Engine}*", $"{Consensus}/Raft*", $"{Consensus}/Transport", Groups]),
        ("src/Consensus/Groups/Status", [$"{Engine}*", $"{Consensus}/Raft*", Groups, $"{Groups}/Clock"]),
        ("src/Consensus/Groups/Turns", [$"{Engine}*", Groups, $"{Groups}/Clock", $"{Groups}/Peers", $"{Groups}/Status"]),
        ("src/Consensus/Groups/Transactions", [$"{Engine}*", $"{Consensus}/Raft*", Groups, $"{Groups}/Clock"]),
        ("src/Consensus/Groups/Proposing", [
            $"{Engine}*", $"{Consensus}/Raft*", Groups, $"{Groups}/Clock", $"{Groups}/Status", $"{Groups}/Turns", $"{Groups}/Transactions"]),
        ("src/Consensus/Groups/Requests", [
            $"{Engine}*", $"{Consensus}/Raft*", Groups, $"{Groups}/Clock", $"{Groups}/Peers", $"{Groups}/Status", $"{Groups}/Turns",
            $"{Groups}/Transactions", $"{Groups}/Proposing"]),
        ("src/Consensus/Groups/Replicas", [
            $"{Engine}*", $"{Consensus}/Raft*", Groups, $"{Groups}/Clock", $"{Groups}/Peers", $"{Groups}/Status", $"{Groups}/Turns",
            $"{Groups}/Transactions", $"{Groups}/Proposing", $"{Groups}/Requests"]),
        ("src/Consensus/Groups/Shards", [
            $"{Engine}*", $"{Consensus}/Raft*", $"{Consensus}/Transport", Groups, $"{Groups}/Clock", $"{Groups}/Peers", $"{Groups}/Status",
            $"{Groups}/Turns", $"{Groups}/Requests", $"{Groups}/Replicas"]),
        ("src/Consensus/Groups/Node", [$"{Engine}*", $"{Consensus}/Raft*", $"{Consensus}/Transport", $"{Groups}*"]),
        ("src/Consensus/Placement", [$"{Engine}*", $"{Consensus}/Raft", $"{Consensus}/Groups", $"{Consensus}/Raft/Quorum"]),
        ("src/Consensus/Tenants", [$"{Engine}*", $"{Consensus}/Groups", $"{Consensus}/Placement"]),
        ("src/Hosting/Settings", [$"{Engine}*", $"{Consensus}*"]),
        ("src/Hosting/StoredTypes", []),
        ("src/Hosting/Api", [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Settings", $"{Hosting}/StoredTypes"]),
        ("src/Hosting/Requests", [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Settings", $"{Hosting}/StoredTypes", $"{Hosting}/Api"]),
        ("src/Hosting/Keys", [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Api", $"{Hosting}/Requests"]),
        // The features come before the node, so they also run without a local replica.
        ("src/Hosting/RateLimits", [.. Client]),
        ("src/Hosting/Watches", [.. Client]),
        ("src/Hosting/Locks", [.. Client, $"{Hosting}/Watches"]),
        ("src/Hosting/Locks/Medallion", [$"{Hosting}/Api", $"{Hosting}/Requests", $"{Hosting}/Locks"]),
        ("src/Hosting/Transactions", [.. Client, $"{Hosting}/Locks"]),
        ("src/Hosting/Indexes", [.. Client, $"{Hosting}/Transactions"]),
        ("src/Hosting/Indexes/Delivery", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Locks", $"{Hosting}/Transactions", $"{Hosting}/Indexes"]),
        ("src/Hosting/Collections", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Transactions"]),
        ("src/Hosting/Catalogue", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Transactions"]),
        ("src/Hosting/Audit", [.. Client, $"{Hosting}/Catalogue"]),
        ("src/Hosting/Queues", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Transactions", $"{Hosting}/Collections", $"{Hosting}/Audit"]),
        ("src/Hosting/Commands", [.. Client, $"{Hosting}/Transactions"]),
        ("src/Hosting/Node", [.. Client, $"{Hosting}/Catalogue"]),
        ("src/Hosting/Node/Discovery", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Node"]),
        ("src/Hosting/Node/Repair", [.. Client, $"{Hosting}/Node"]),
        ("src/Hosting/Node/Start", [.. Client, $"{Hosting}/Node*"]),
        ("src/Hosting/Node/InMemory", [$"{Engine}*", $"{Consensus}*"]),
        ("src/Hosting/Node/WarmUp", [.. Client, $"{Hosting}/Node*"]),
        ("src/Hosting/Commands/Announcements", [.. Client, $"{Hosting}/Commands", $"{Hosting}/Catalogue", $"{Hosting}/Node"]),
        ("src/Hosting/Indexes/Announcements", [.. Client, $"{Hosting}/Indexes", $"{Hosting}/Catalogue", $"{Hosting}/Node"]),
        ("src/Hosting/Tenants", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Catalogue", $"{Hosting}/Audit", $"{Hosting}/Node"]),
        ("src/Hosting/Cluster/Recovery", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Tenants"]),
        ("src/Hosting/Cluster", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Audit", $"{Hosting}/Node*", $"{Hosting}/Tenants",
            $"{Hosting}/Transactions", $"{Hosting}/Cluster/Recovery"]),
        ("src/Hosting/Cluster/Balancing", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Node", $"{Hosting}/Tenants", $"{Hosting}/Cluster"]),
        ("src/Hosting/Backup/Places", [.. Client]),
        ("src/Hosting/Backup/Files", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Backup/Places"]),
        ("src/Hosting/Backup/Cuts", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Node", $"{Hosting}/Tenants", .. BackupFiles]),
        ("src/Hosting/Backup/Archive", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Node", $"{Hosting}/Cluster",
            .. BackupFiles, $"{Hosting}/Backup/Cuts"]),
        ("src/Hosting/Backup/Restore", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Node", $"{Hosting}/Tenants", .. BackupFiles]),
        ("src/Hosting/Backup", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Audit", $"{Hosting}/Node", $"{Hosting}/Tenants",
            $"{Hosting}/Backup*"]),
        ("src/Hosting/Export", [.. Client, $"{Hosting}/Transactions", $"{Hosting}/Collections", $"{Hosting}/Indexes", $"{Hosting}/Backup*"]),
        ("src/Hosting/Metrics", [.. Client, $"{Hosting}/Transactions", $"{Hosting}/Node*", $"{Hosting}/Tenants", $"{Hosting}/Cluster",
            $"{Hosting}/Catalogue", $"{Hosting}/Queues"]),
        ("src/Hosting/Ports", [.. Client, $"{Hosting}/Tenants"]),
        ("src/Hosting/Remote", [.. Client, $"{Hosting}/Tenants"]),
        ("src/Hosting/Remote/Client", [.. Client, $"{Hosting}/Catalogue", $"{Hosting}/Tenants", $"{Hosting}/Remote"]),
        ("src/Hosting/Remote/Port", [.. Client, Ports, $"{Hosting}/Catalogue", $"{Hosting}/Audit", $"{Hosting}/Tenants", $"{Hosting}/Remote"]),
        ("src/Hosting/Lifecycle", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*"]),
        ("src/Hosting/Facade", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*"]),
        ("src/Hosting/Services/AppSettings", [.. Client, $"{Hosting}/Watches", $"{Hosting}/Node", $"{Hosting}/Tenants", $"{Hosting}/Lifecycle",
            $"{Hosting}/Facade"]),
        ("src/Hosting/Services/Jobs", [.. Client, $"{Hosting}/Locks", $"{Hosting}/Transactions", $"{Hosting}/Collections", $"{Hosting}/Queues",
            $"{Hosting}/Lifecycle", $"{Hosting}/Facade"]),
        ("src/Hosting/Services", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*"]),
        ("src/Testing/Store", [$"{Engine}*"]),
        ("src/Testing/Machines", [$"{Engine}*", $"{Consensus}*", $"{Hosting}/Remote"]),
        ("src/Testing", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*", "src/Testing/Store", "src/Testing/Machines"]),
        ("src/Caching", [Engine, State, $"{State}/Commands/Transfers", Groups, $"{Hosting}/Api", $"{Hosting}/Requests",
            $"{Hosting}/Keys", $"{Hosting}/Watches", $"{Hosting}/Catalogue", $"{Hosting}/Facade", $"{Hosting}/Node"]),
        ("src/Identity", [Engine, State, $"{Hosting}/Api", $"{Hosting}/Transactions", $"{Hosting}/Indexes", $"{Hosting}/Facade",
            $"{Hosting}/Services"]),
        ("src/Backup/S3", [$"{Hosting}/Api"]),
        ("src/Backup/Azure", [$"{Hosting}/Api"]),
        ("src/Redis/Audit", [$"{Hosting}/Audit"]),
        ("src/Redis/Protocol", [Engine, Buffers]),
        ("src/Redis/Scripts/Interpreter", [Engine, $"{Redis}/Protocol"]),
        ("src/Redis/Channels", [Engine, Buffers, State, $"{State}/Encoding", $"{Hosting}/Api", $"{Hosting}/Watches", $"{Hosting}/Facade",
            $"{Redis}/Protocol"]),
        ("src/Redis/Execution", [.. Client, $"{Hosting}/Cluster", $"{Hosting}/Audit", $"{Hosting}/Node", $"{Hosting}/Facade", $"{Redis}/Protocol",
            $"{Redis}/Channels", Ports, $"{Redis}/Audit"]),
        ("src/Redis/Scripts", [.. Session, $"{Hosting}/Requests", $"{Hosting}/Transactions", Ports, $"{Redis}/Channels", $"{Redis}/Scripts*"]),
        ("src/Redis/Commands/Common", [.. Session]),
        ("src/Redis/Commands/Strings", [.. Family]),
        ("src/Redis/Commands/Bits", [.. Family]),
        ("src/Redis/Commands/Hashes", [.. Family]),
        ("src/Redis/Commands/Lists", [.. Family]),
        ("src/Redis/Commands/Sets", [.. Family]),
        ("src/Redis/Commands/SortedSets", [.. Family, $"{Redis}/Commands/Hashes"]),
        ("src/Redis/Commands/Streams", [.. Family]),
        ("src/Redis/Commands/Geo", [.. Family, $"{Redis}/Commands/SortedSets"]),
        ("src/Redis/Commands/Keys", [.. Family, $"{Redis}/Commands/SortedSets"]),
        ("src/Redis/Commands/Locks", [.. Family, $"{Redis}/Commands/Keys"]),
        ("src/Redis/Commands/Scripts", [.. Family, $"{Redis}/Channels", $"{Redis}/Scripts*"]),
        ("src/Redis/Commands/Server", [.. Family, Ports, $"{Hosting}/Watches", $"{Hosting}/Tenants", $"{Hosting}/Facade", $"{Redis}/Channels"]),
        ("src/Redis/Commands", [.. Session, $"{Redis}/Commands*"]),
        ("src/Redis/Connections", [$"{Engine}*", $"{Consensus}*", Ports, $"{Redis}/Protocol", $"{Redis}/Channels",
            $"{Redis}/Execution", $"{Redis}/Commands", $"{Redis}/Scripts"]),
        ("src/Redis/Peers", [$"{Groups}/Node"]),
        ("src/Redis/Listeners", [$"{Engine}*", Ports, $"{Hosting}/Api", $"{Hosting}/Metrics", $"{Hosting}/Facade", $"{Redis}*"]),
        ("src/Redis", [$"{Engine}/Sockets", $"{Hosting}*", $"{Redis}/Audit", $"{Redis}/Channels", $"{Redis}/Listeners"]),
        ("src/AspNetCore/Metrics", [$"{Engine}/Callbacks"]),
        ("src/AspNetCore/Http/Bodies", [.. Library, $"{Engine}/Budgets"]),
        ("src/AspNetCore/Http/Routes", [.. Library]),
        ("src/AspNetCore/Http/Responses", [.. Library, $"{Engine}/Budgets", Buffers, $"{Http}/Bodies", $"{Http}/Routes"]),
        ("src/AspNetCore/Http/Data", [.. Handler, $"{Engine}/Budgets", Buffers, State]),
        ("src/AspNetCore/Http/Access", [.. Handler, $"{Engine}/Budgets", Ports, $"{Redis}/Audit", $"{Http}/Data"]),
        ("src/AspNetCore/Http/Admin", [.. Handler, Ports, $"{Web}/Metrics", $"{Http}/Access"]),
        ("src/AspNetCore/Http/OpenApi", [.. Handler]),
        ("src/AspNetCore/Http/Console", [.. Handler, $"{Http}/Access", $"{Http}/Admin"]),
        ("src/AspNetCore/Http", [.. Library, Ports, $"{Redis}/Audit", $"{Http}*"]),
        ("src/AspNetCore/Mapping", [$"{Engine}*", $"{Hosting}*", $"{Redis}/Audit", $"{Redis}/Listeners", $"{Http}*"]),
        ("src/AspNetCore/Failures", [$"{Hosting}/Api", $"{Hosting}/Node", $"{Hosting}/Services", $"{Http}/Responses"]),
        ("src/AspNetCore/Hubs",
            [Engine, $"{Groups}/Node", $"{Hosting}/Api", $"{Hosting}/Node", $"{Hosting}/Facade", $"{Hosting}/Services", $"{Redis}/Peers"]),
        ("src/AspNetCore", [$"{Hosting}/Facade", Ports, $"{Web}/Mapping", $"{Web}/Failures", $"{Web}/Hubs"]),
        ("src/Server/Telemetry", [Engine, $"{Engine}/Callbacks", $"{Hosting}/Metrics"]),
        ("src/Server/Listeners", [Engine, Ports, $"{Engine}/Sockets", $"{Redis}/Connections", $"{Redis}/Listeners", $"{Http}*"]),
        ("src/Server/Cli/Processes", []),
        ("src/Server/Cli/Tables", [Engine]),
        ("src/Server/Cli/Texts", []),
        ("src/Server/Cli/Terminal", [$"{Engine}*", $"{Hosting}*", $"{Cli}/Processes", $"{Cli}/Tables"]),
        ("src/Server/Cli/Client", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*", $"{Http}/Bodies", $"{Http}/Responses", $"{Cli}/Terminal"]),
        ("src/Server/Cli/Host", [.. Command, $"{Redis}*", $"{Server}/Listeners", $"{Server}/Telemetry", "src/Backup*"]),
        ("src/Server/Cli/Data", [.. Command, $"{Cli}/Host"]),
        ("src/Server/Cli/Cluster", [.. Command]),
        ("src/Server/Cli/Backup", [.. Command, $"{Cli}/Host"]),
        ("src/Server/Cli", [$"{Engine}*", $"{Hosting}/Settings", $"{Cli}*"]),
        ("src/Server", [$"{Cli}*"]),
    ];

    /// <summary>Types that name a type of a later row, because a released signature contains it.</summary>
    private static readonly (string User, string Used)[] Exceptions = [("RaftKvOptions", "CommandRegistry"), ("Election", "Tenant")];

    private static readonly string[] Released = [.. SourceTree.Files("src", "PublicAPI.Shipped.txt").SelectMany(file => file.Text.Split('\n'))];
    private static readonly HashSet<string> ReleasedNames = [.. Released.Select(line => line.Split('<')[0].Trim())];
    private static readonly ConcurrentDictionary<string, int> Rows = [];

    /// <summary>Returns a sentence for each row that names a later or missing row, and for each exception without a released signature.</summary>
    public static IEnumerable<string> TableViolations()
    {
        foreach (var (folder, mayUse) in Table)
        {
            if (!Directory.Exists(Path.Combine(SourceTree.Root, folder)))
                yield return $"{folder} does not exist; remove its row from LayerRules";
            foreach (var used in mayUse.Where(used => !used.EndsWith('*') && (RowOf(used) < 0 || RowOf(used) >= RowOf(folder))))
                yield return $"{folder} names {used}, which has no earlier row in LayerRules";
        }

        foreach (var (user, used) in Exceptions.Where(e => !Released.Any(line => Regex.IsMatch(line, $@"\.{e.User}\..*\.{e.Used}\b"))))
            yield return $"no released member of {user} names {used}; remove the exception from LayerRules";
    }

    /// <summary>Returns a sentence for each reference of a file that its layer does not allow.</summary>
    public static IEnumerable<string> Violations(SourceTree.SourceFile file)
    {
        var row = RowOf(file.Folder);
        if (row < 0)
            return [$"{file.Path}: {file.Folder} has no row in LayerRules; add one"];
        var types = SourceTypes.NamedBy(file).Where(type => !MayUse(row, type.Folder)).ToList();
        // An import also brings extension methods, whose types a file does not name.
        var imports = SourceTypes.ImportedBy(file)
            .Where(space => !space.Folders.Any(folder => MayUse(row, folder) || types.Exists(type => type.Folder == folder)));
        return types.Where(type => !Exceptions.Contains((MainTypeOf(file), type.Name))).Select(type => $"{type.Name} of {type.Folder}")
            .Concat(imports.Select(space => space.Name))
            .Select(used => $"{file.Path} may not use {used}; reverse the dependency, or move the code to the layer that owns it");
    }

    /// <summary>
    /// Returns a sentence unless a file has the namespace of its folder or of a parent folder in its project. A released type keeps its
    /// namespace in any folder, and the other files of that folder can share it.
    /// </summary>
    public static IEnumerable<string> NamespaceViolations(SourceTree.SourceFile file)
    {
        if (SourceTypes.NamespaceOf(file) is not { } space || SourceTypes.DeclaredIn(file.Folder, space).Any(ReleasedNames.Contains))
            yield break;
        if (!IsWithin(file.Folder, space.Replace("RaftKv.", "src/", StringComparison.Ordinal).Replace('.', '/')))
            yield return $"{file.Path}: namespace {space} is neither that of its folder nor that of a parent";
    }

    private static bool MayUse(int row, string folder) => RowOf(folder) == row
        || (RowOf(folder) < row && Table[row].MayUse.Any(allowed => allowed.EndsWith('*') ? IsWithin(folder, allowed[..^1]) : folder == allowed));

    /// <summary>Returns the index of a folder's row; -1 if it has none.</summary>
    private static int RowOf(string folder) => Rows.GetOrAdd(folder, _ => Array.FindIndex(
        Table, row => folder == row.Folder || (IsWithin(folder, row.Folder) && Table.Count(other => IsWithin(other.Folder, row.Folder)) == 1)));

    private static string MainTypeOf(SourceTree.SourceFile file) => Path.GetFileName(file.Path).Split('.')[0];

    private static bool IsWithin(string folder, string parent) => folder == parent || folder.StartsWith(parent + "/", StringComparison.Ordinal);
}
