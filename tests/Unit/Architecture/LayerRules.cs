using System.Text.RegularExpressions;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Layers of <c>src</c>. The table has a row for each folder, from the bottom up, with the namespaces that the folder may use. A folder can
/// use only rows above its own, so the table cannot contain a cycle. A folder without a row belongs to its parent's row, unless another
/// folder of that parent has a row.
/// </summary>
internal static partial class LayerRules
{
    private const string Engine = "RaftKv.Engine", Consensus = "RaftKv.Consensus", Hosting = "RaftKv.Hosting", Server = "RaftKv.Server";
    private const string Buffers = $"{Engine}.Buffers", Io = $"{Engine}.Io", Wal = $"{Engine}.Wal", Store = $"{Engine}.Store";
    private const string Encryption = $"{Engine}.Encryption";
    private const string State = $"{Engine}.State", Commands = $"{State}.Commands", Groups = $"{Consensus}.Groups", Redis = "RaftKv.Redis";

    // A name that ends in * stands for all namespaces below it. A type name allows this single type, from any layer.
    private static readonly (string Folder, string[] MayUse)[] Table =
    [
        ("src/Engine", []),
        ("src/Engine/Buffers", [Engine]),
        ("src/Engine/Kernel", [Engine]),
        ("src/Engine/Sockets", [Engine, $"{Engine}.Kernel"]),
        ("src/Engine/Io", [Engine, Buffers, $"{Engine}.Kernel", $"{Engine}.Sockets"]),
        ("src/Engine/Encryption", [Engine, Io]),
        ("src/Engine/Wal", [Engine, Encryption]),
        ("src/Engine/Wal/Format", [Engine, Wal, Encryption, Buffers, Io]),
        ("src/Engine/Wal/Index", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}.Format"]),
        ("src/Engine/Wal/Write", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}.Format", $"{Wal}.Index"]),
        ("src/Engine/Wal/Read", [Engine, Wal, Encryption, Io, $"{Wal}.Format", $"{Wal}.Index"]),
        ("src/Engine/Wal/Compaction", [Engine, Wal, $"{Wal}.Format", $"{Wal}.Index", $"{Wal}.Write", $"{Wal}.Read"]),
        ("src/Engine/Wal/Recovery", [Engine, Wal, Encryption, Buffers, Io, $"{Wal}.Format", $"{Wal}.Index", $"{Wal}.Write"]),
        ("src/Engine/Wal/Log", [Engine, Wal, Buffers, Io, $"{Wal}.Format", $"{Wal}.Index", $"{Wal}.Write", $"{Wal}.Read", $"{Wal}.Compaction",
            $"{Wal}.Recovery"]),
        ("src/Engine/Store", [Engine, Buffers]),
        ("src/Engine/Store/Keys", [Engine, Store, Buffers]),
        ("src/Engine/Store/Snapshots", [Engine, Store, Buffers, Io]),
        ("src/Engine/Store/HybridLog", [Engine, Store, Encryption, Buffers, Io, $"{Store}.Keys"]),
        ("src/Engine/Store/Checkpoints", [Engine, Store, Encryption, Buffers, Io, $"{Store}.Keys", $"{Store}.HybridLog"]),
        ("src/Engine/Store/Faster",
            [Engine, Store, Buffers, Io, $"{Store}.Keys", $"{Store}.HybridLog", $"{Store}.Snapshots", $"{Store}.Checkpoints"]),
        ("src/Engine/State", [Engine]),
        ("src/Engine/State/Encoding", [Engine, State, Buffers, Store]),
        ("src/Engine/State/Partitions", [Engine, State, Buffers, Store, $"{State}.Encoding"]),
        ("src/Engine/State/Locks", [Engine, State, Buffers, Store, $"{State}.Encoding"]),
        ("src/Engine/State/Changes", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions"]),
        ("src/Engine/State/Transactions", [Engine, State, Buffers, Store, $"{State}.Encoding"]),
        ("src/Engine/State/Streams", [Engine, State, Buffers, $"{State}.Encoding"]),
        ("src/Engine/State/Execution",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions", $"{State}.Locks", $"{State}.Transactions", $"{State}.Changes",
            $"{State}.Streams", $"{Engine}.Io", $"{Store}.Keys"]),
        ("src/Engine/State/Sessions", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands", [Engine, State, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Strings", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Lists", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Elements", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution", $"{State}.Streams"]),
        ("src/Engine/State/Commands/Hashes", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Sets", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/HyperLogLogs", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/SortedSets", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Queues", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Keys", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Streams", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution", $"{State}.Streams"]),
        ("src/Engine/State/Commands/Previews", [Engine, State, Buffers, $"{State}.Encoding", $"{State}.Execution", $"{Commands}.Keys",
            $"{Commands}.Elements", $"{Commands}.Lists", $"{Commands}.SortedSets", $"{Commands}.Streams"]),
        ("src/Engine/State/Commands/Custom", [Engine, State, Buffers, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Batches", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Locks", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Locks", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Watches", [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Changes", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Transfers",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions", $"{State}.Locks", $"{State}.Execution",
                $"{Commands}.Queues"]),
        ("src/Engine/State/Commands/Cuts",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions", $"{State}.Execution"]),
        ("src/Engine/State/Commands/Transactions",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Transactions", $"{State}.Execution", $"{Commands}.Batches"]),
        ("src/Engine/State/Commands/Control",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions", $"{State}.Execution", $"{State}.Sessions",
            $"{State}.Transactions"]),
        ("src/Engine/State/Machine",
            [Engine, State, Buffers, Store, $"{State}.Encoding", $"{State}.Partitions", $"{State}.Transactions", $"{State}.Execution",
            $"{State}.Sessions", Commands, $"{Commands}.Strings", $"{Commands}.Keys", $"{Commands}.Batches", $"{Commands}.Control",
            $"{Commands}.Sets", $"{Commands}.HyperLogLogs",
            $"{Commands}.Lists",
            $"{Commands}.Queues",
            $"{Commands}.Streams",
            $"{Commands}.Transfers", $"{Commands}.Locks", $"{State}.Locks", $"{Commands}.Transactions", $"{Commands}.Watches",
            $"{Commands}.SortedSets",
            $"{Commands}.Previews",
            $"{Commands}.Custom", $"{Commands}.Cuts", $"{Commands}.Elements", $"{Commands}.Hashes", $"{State}.Changes"]),
        ("src/Consensus/Raft", [Engine, Buffers, Wal]),
        ("src/Consensus/Transport", [Engine, Buffers, Io, State, $"{Engine}.Sockets"]),
        ("src/Consensus/Groups", [$"{Engine}*", $"{Consensus}.Raft*", $"{Consensus}.Transport"]),
        ("src/Consensus/Groups/Clock", [$"{Engine}*", Groups]),
        ("src/Consensus/Groups/Peers", [$"{Engine}*", $"{Consensus}.Raft*", $"{Consensus}.Transport", Groups]),
        ("src/Consensus/Groups/Status", [$"{Engine}*", $"{Consensus}.Raft*", Groups, $"{Groups}.Clock"]),
        ("src/Consensus/Groups/Turns", [$"{Engine}*", Groups, $"{Groups}.Clock", $"{Groups}.Peers", $"{Groups}.Status"]),
        ("src/Consensus/Groups/Transactions", [$"{Engine}*", $"{Consensus}.Raft*", Groups, $"{Groups}.Clock"]),
        ("src/Consensus/Groups/Proposing", [
            $"{Engine}*", $"{Consensus}.Raft*", Groups, $"{Groups}.Clock", $"{Groups}.Status", $"{Groups}.Turns", $"{Groups}.Transactions"]),
        ("src/Consensus/Groups/Requests", [
            $"{Engine}*", $"{Consensus}.Raft*", Groups, $"{Groups}.Clock", $"{Groups}.Peers", $"{Groups}.Status", $"{Groups}.Turns",
            $"{Groups}.Transactions", $"{Groups}.Proposing"]),
        ("src/Consensus/Groups/Replicas", [
            $"{Engine}*", $"{Consensus}.Raft*", Groups, $"{Groups}.Clock", $"{Groups}.Peers", $"{Groups}.Status", $"{Groups}.Turns",
            $"{Groups}.Transactions", $"{Groups}.Proposing", $"{Groups}.Requests"]),
        ("src/Consensus/Groups/Shards", [
            $"{Engine}*", $"{Consensus}.Raft*", $"{Consensus}.Transport", Groups, $"{Groups}.Clock", $"{Groups}.Peers", $"{Groups}.Status",
            $"{Groups}.Turns", $"{Groups}.Requests", $"{Groups}.Replicas"]),
        ("src/Consensus/Groups/Node", [$"{Engine}*", $"{Consensus}.Raft*", $"{Consensus}.Transport", $"{Groups}*"]),
        ("src/Consensus/Placement", [$"{Engine}*", $"{Consensus}.Raft", $"{Consensus}.Groups"]),
        ("src/Consensus/Tenants", [$"{Engine}*", $"{Consensus}.Groups", $"{Consensus}.Placement"]),
        // The names of public types are fixed. So src/Hosting has the facade beside the options and values that all its folders use, and a
        // folder may use single types of a folder above it.
        ("src/Hosting/Settings", [$"{Engine}*", $"{Consensus}*"]),
        ("src/Hosting/Requests", [
            $"{Engine}*", $"{Consensus}*", $"{Hosting}.Locks.LockToken", $"{Hosting}.Locks.DeadlockException",
            $"{Hosting}.Locks.StaleFencingTokenException", $"{Hosting}.Tenants.UnknownTenantException"]),
        ("src/Hosting/RateLimits", [$"{Engine}*"]),
        ("src/Hosting/Watches", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests"]),
        ("src/Hosting/Locks", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests"]),
        ("src/Hosting/Locks/Medallion", [$"{Hosting}.Locks"]),
        ("src/Hosting/Node", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Settings", $"{Hosting}.Requests"]),
        ("src/Hosting/Audit", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests"]),
        ("src/Hosting/Commands", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests", $"{Hosting}.Node"]),
        ("src/Hosting/Tenants", [
            $"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests", $"{Hosting}.Locks", $"{Hosting}.Node", $"{Hosting}.Audit", $"{Hosting}.Commands",
            $"{Hosting}.Cluster.GroupChangeException", $"{Hosting}.Backup.RestoreException"]),
        ("src/Hosting/AppSettings", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Node", $"{Hosting}.Tenants", $"{Hosting}.Watches"]),
        ("src/Hosting/Cluster", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Settings", $"{Hosting}.Requests", $"{Hosting}.Node", $"{Hosting}.Audit",
            $"{Hosting}.Tenants"]),
        ("src/Hosting/Transactions", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests", $"{Hosting}.Locks", $"{Hosting}.Cluster"]),
        ("src/Hosting/Collections", [$"{Engine}*", $"{Hosting}.Audit", $"{Hosting}.Requests", $"{Hosting}.Transactions", $"{Hosting}.Watches"]),
        ("src/Hosting/Jobs", [$"{Engine}*", $"{Hosting}.Locks", $"{Hosting}.Transactions", $"{Hosting}.Collections"]),
        ("src/Hosting/Backup", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Settings", $"{Hosting}.Requests", $"{Hosting}.Node",
            $"{Hosting}.Tenants", $"{Hosting}.Cluster"]),
        ("src/Hosting/Metrics", [$"{Engine}*", $"{Consensus}*", $"{Hosting}.Requests", $"{Hosting}.Node",
            $"{Hosting}.Tenants", $"{Hosting}.Transactions"]),
        ("src/Hosting", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*"]),
        ("src/Testing/Store", [$"{Engine}*"]),
        ("src/Testing/Machines", [$"{Engine}*", $"{Consensus}*"]),
        ("src/Testing", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*", "RaftKv.Testing.Store", "RaftKv.Testing.Machines"]),
        // Only the public API: it compiles against the package like any application.
        ("src/Caching", [Hosting, $"{Hosting}.Watches"]),
        ("src/Redis/Audit", [$"{Hosting}.Audit"]),
        ("src/Redis/Access", [$"{Consensus}.Tenants"]),
        ("src/Redis/Protocol", [Engine, $"{Engine}.Buffers"]),
        ("src/Redis/Channels", [Engine, $"{Engine}.Buffers", State, $"{State}.Encoding", Hosting, $"{Hosting}.Watches", $"{Redis}.Protocol"]),
        ("src/Redis/Execution",
            [$"{Engine}*", $"{Consensus}*", Hosting, $"{Hosting}.Cluster", $"{Hosting}.Requests", $"{Redis}.Protocol", $"{Redis}.Channels",
            $"{Hosting}.Audit", $"{Hosting}.Node", $"{Redis}.Access", $"{Redis}.Audit"]),
        ("src/Redis/Commands",
            [$"{Engine}*", $"{Consensus}*", Hosting, $"{Hosting}.Tenants", $"{Hosting}.Watches", $"{Redis}.Protocol", $"{Redis}.Channels",
            $"{Redis}.Execution"]),
        ("src/Redis/Connections",
            [$"{Engine}*", $"{Consensus}*", $"{Redis}.Access", $"{Redis}.Protocol", $"{Redis}.Channels", $"{Redis}.Execution", $"{Redis}.Commands"]),
        ("src/Redis/Listeners", [$"{Engine}*", Hosting, $"{Hosting}.Metrics", $"{Redis}*"]),
        ("src/Redis", [$"{Engine}.Sockets", $"{Hosting}*", $"{Redis}.Audit", $"{Redis}.Channels", $"{Redis}.Listeners"]),
        ("src/Server/Http", [Engine, $"{Redis}.Access", $"{Redis}.Audit", $"{Consensus}*", Hosting, $"{Hosting}.Audit", $"{Hosting}.Settings",
            $"{Hosting}.Cluster", $"{Hosting}.Locks", $"{Hosting}.Tenants",
            $"{Hosting}.Collections",
            $"{Hosting}.Transactions", $"{Hosting}.Watches", $"{Hosting}.Requests", $"{Hosting}.Metrics", $"{Hosting}.Backup"]),
        ("src/Server/Listeners", [Engine, $"{Engine}.Sockets", $"{Redis}.Connections", $"{Redis}.Listeners", $"{Server}.Http"]),
        ("src/Server/Telemetry", [Engine, $"{Hosting}.Metrics"]),
        ("src/Server/Cli/Processes", []),
        ("src/Server/Cli/Tables", [Engine]),
        ("src/Server/Cli/Texts", []),
        ("src/Server/Cli", [$"{Engine}*", $"{Consensus}*", $"{Hosting}*", $"{Redis}*", $"{Server}.Http",
            $"{Server}.Listeners", $"{Server}.Telemetry", $"{Server}.Cli.Processes", $"{Server}.Cli.Tables", $"{Server}.Cli.Texts"]),
        ("src/Server", [$"{Server}.Cli"]),
    ];

    /// <summary>Types of <c>src</c> by namespace.</summary>
    private static readonly Lazy<Dictionary<string, HashSet<string>>> _types = new(() => SourceTree.Files("src")
        .GroupBy(f => Declaration().Match(f.Code).Groups[1].Value)
        .ToDictionary(n => n.Key, n => n.SelectMany(f => TopLevelType().Matches(f.Code)).Select(m => m.Groups[1].Value).ToHashSet()));

    /// <summary>Returns a sentence for each row that names a row below it.</summary>
    public static IEnumerable<string> TableViolations() =>
        from row in Table
        from used in row.MayUse
        where !used.EndsWith('*') && RowOf(used) >= RowOf(NamespaceOf(row.Folder))
        select $"{row.Folder} names {used}, which is below it in LayerRules";

    /// <summary>Returns a sentence for each reference of a file that its layer does not allow.</summary>
    public static IEnumerable<string> Violations(SourceTree.SourceFile file)
    {
        if (Find(file.Folder) is not var (folder, mayUse))
        {
            yield return $"{file.Path}: {file.Folder} has no row in LayerRules; add one";
            yield break;
        }

        var own = NamespaceOf(folder);
        foreach (var used in References(file))
        {
            var isOwn = HasRowsBelow(folder) ? used == own : IsWithin(used, own);
            var isNamed = mayUse.Any(m => m.EndsWith('*') ? IsWithin(used, m[..^1]) : used == m);
            if (!isOwn && !(isNamed && RowOf(used) < RowOf(own)))
                yield return $"{file.Path}: {folder} may not use {used}; reverse the dependency, or move the code to the layer that owns it";
        }
    }

    /// <summary>
    /// Returns a sentence if the namespace of a file is not its folder. The Raft core is one namespace in
    /// several folders, because its parts know each other.
    /// </summary>
    public static IEnumerable<string> NamespaceViolations(SourceTree.SourceFile file)
    {
        const string Raft = $"{Consensus}.Raft";
        var declared = Declaration().Match(file.Text);
        var expected = NamespaceOf(file.Folder);
        if (declared.Success && declared.Groups[1].Value != expected && !(declared.Groups[1].Value == Raft && IsWithin(expected, Raft)))
            yield return $"{file.Path}: namespace {declared.Groups[1].Value}, its folder says {expected}";
    }

    private static (string Folder, string[] MayUse)? Find(string folder)
    {
        foreach (var row in Table)
        {
            if (folder == row.Folder || (!HasRowsBelow(row.Folder) && folder.StartsWith(row.Folder + "/", StringComparison.Ordinal)))
                return row;
        }

        return null;
    }

    private static bool HasRowsBelow(string folder) => Table.Any(row => row.Folder.StartsWith(folder + "/", StringComparison.Ordinal));

    /// <summary>Returns the index of a namespace's row; -1 for a single type.</summary>
    private static int RowOf(string name) =>
        Array.FindIndex(Table, r => NamespaceOf(r.Folder) is var space
            && (name == space || (!HasRowsBelow(r.Folder) && IsWithin(name, space) && _types.Value.ContainsKey(name))));

    private static IEnumerable<string> References(SourceTree.SourceFile file)
    {
        var code = file.Code;
        var usings = Using().Matches(code).Select(m => m.Groups[1].Value);
        var own = NamespaceOf(file.Folder);
        var body = Using().Replace(Declaration().Replace(code, ""), "");
        return usings.Concat(QualifiedName().Matches(body).Select(m => NamespaceIn(m.Value, own)).OfType<string>()).Distinct();
    }

    /// <summary>
    /// Returns the namespace in a name such as Engine.Wal.WalEntry, which C# searches for in all enclosing
    /// namespaces; null if there is none.
    /// </summary>
    private static string? NamespaceIn(string name, string own)
    {
        var parts = name.Split('.');
        for (var outer = own; ; outer = outer[..Math.Max(0, outer.LastIndexOf('.'))])
        {
            for (var length = parts.Length - 1; length > 0; length--)
            {
                var space = (outer.Length == 0 ? "" : outer + ".") + string.Join('.', parts[..length]);
                if (_types.Value.TryGetValue(space, out var types) && types.Contains(parts[length]))
                    return space;
            }

            if (outer.Length == 0)
                return null;
        }
    }

    private static string NamespaceOf(string folder) => "RaftKv." + folder["src/".Length..].Replace('/', '.');

    private static bool IsWithin(string name, string space) => name == space || name.StartsWith(space + ".", StringComparison.Ordinal);

    [GeneratedRegex(
        @"^\s*(?:global )?using (?:static )?(?:\w+ = )?(RaftKv(?:\.\w+)*?)(?:\.(?:Invariant|\w+<.*>))?;",
        RegexOptions.Multiline)]
    private static partial Regex Using();

    [GeneratedRegex(@"(?<![\w.""])[A-Z]\w*(?:\.[A-Z]\w*)+")]
    private static partial Regex QualifiedName();

    [GeneratedRegex(@"^namespace ([\w.]+)\s*[;{]", RegexOptions.Multiline)]
    private static partial Regex Declaration();

    [GeneratedRegex(
        @"^(?:(?:public|internal|static|sealed|abstract|partial|readonly|ref|unsafe) )*(?:class|struct|interface|enum|record "
            + @"struct|record|delegate [\w<>?\[\]]+) (\w+)",
        RegexOptions.Multiline)]
    private static partial Regex TopLevelType();
}
