using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>INFO: state of the node in the fields of Redis 7.0 that apply here, for monitors and client libraries.</summary>
internal static class InfoCommand
{
    private const string Keyspace = "Keyspace";

    /// <summary>
    /// Input of a section: the client, and the number of keys in each database of its tenant, or null if they were not
    /// counted.
    /// </summary>
    private readonly record struct Subject(RespSession Session, IReadOnlyList<Database>? Databases);

    private sealed record Database(int Number, IKeyRouter Router)
    {
        public long Keys { get; set; }
    }

    private static readonly string RunId = Convert.ToHexStringLower(System.Security.Cryptography.RandomNumberGenerator.GetBytes(20));

    private static readonly (string Name, Action<Subject, StringBuilder> Write)[] Sections =
    [
        ("Server", static (subject, text) =>
        {
            var server = subject.Session.Server;
            var uptime = (long)(server.Clock.GetUtcNow() - server.StartedAt).TotalSeconds;
            Line(text, "redis_version", ConnectionCommands.RedisVersion);
            Line(text, "redis_mode", "standalone");
            Line(text, "raftkv_version", server.Version);
            Line(text, "raftkv_node", server.NodeName);
            Line(text, "os", RuntimeInformation.OSDescription);
            Line(text, "arch_bits", 64);
            Line(text, "process_id", Environment.ProcessId);
            Line(text, "run_id", RunId);
            Line(text, "tcp_port", subject.Session.LocalAddress.Split(':')[^1]);
            Line(text, "server_time_usec", (server.Clock.GetUtcNow() - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond);
            Line(text, "uptime_in_seconds", uptime);
            Line(text, "uptime_in_days", uptime / 86400);
        }),
        ("Clients", static (subject, text) =>
        {
            var clients = subject.Session.Clients;
            Line(text, "connected_clients", clients.Count);
            Line(text, "maxclients", clients.MaxClients);
            Line(text, "blocked_clients", clients.Sessions.Count(s => s.Buffers?.IsBlocked is true));
            Line(text, "tracking_clients", 0);
            Line(text, "mem_clients_held", clients.HeldBytes);
            Line(text, "rejected_connections", clients.ConnectionsRefused);
        }),
        ("Memory", static (subject, text) =>
        {
            var (used, resident, all) = (GC.GetTotalMemory(false), Environment.WorkingSet, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);
            Line(text, "used_memory", used);
            Line(text, "used_memory_human", ReadableSize(used));
            Line(text, "used_memory_rss", resident);
            Line(text, "used_memory_rss_human", ReadableSize(resident));
            Line(text, "total_system_memory", all);
            Line(text, "total_system_memory_human", ReadableSize(all));
            var scripts = subject.Session.Server.Scripts!.MeasureCache(subject.Session);
            Line(text, "used_memory_lua", scripts.Bytes);
            Line(text, "number_of_cached_scripts", scripts.Count);
            Line(text, "maxmemory", 0);
            Line(text, "maxmemory_human", ReadableSize(0));
            Line(text, "maxmemory_policy", "noeviction");
            Line(text, "mem_fragmentation_ratio", ((double)resident / used).ToString("F2", CultureInfo.InvariantCulture));
            Line(text, "mem_clients_normal", subject.Session.Clients.HeldBytes);
        }),
        ("Persistence", static (_, text) =>
        {
            // Each answered write is on the disks of a majority, so there is nothing to save.
            Line(text, "loading", 0);
            Line(text, "rdb_changes_since_last_save", 0);
            Line(text, "rdb_bgsave_in_progress", 0);
            Line(text, "aof_enabled", 1);
            Line(text, "aof_rewrite_in_progress", 0);
            Line(text, "aof_rewrite_scheduled", 0);
        }),
        ("Stats", static (subject, text) =>
        {
            var (clients, channels) = (subject.Session.Clients, subject.Session.Server.Channels);
            Line(text, "total_connections_received", clients.ConnectionsReceived);
            Line(text, "total_commands_processed", clients.CommandsProcessed);
            Line(text, "instantaneous_ops_per_sec", clients.CommandsPerSecond);
            Line(text, "total_net_input_bytes", clients.BytesReceived);
            Line(text, "total_net_output_bytes", clients.BytesSent);
            Line(text, "evicted_keys", 0);
            Line(text, "pubsub_channels", channels.CountChannels(subject.Session.ChannelScope));
            Line(text, "pubsub_patterns", channels.CountPatterns(subject.Session.ChannelScope));
            Line(text, "pubsubshard_channels", channels.CountChannels(ChannelHub.ScopeOf(subject.Session.ChannelScope, SubscriptionKind.Sharded)));
        }),
        ("Replication", static (subject, text) =>
        {
            Line(text, "role", "master");
            Line(text, "connected_slaves", Math.Max(subject.Session.Server.Describe().Nodes.Count(n => n.Alive) - 1, 0));
        }),
        ("CPU", static (_, text) =>
        {
            var used = Environment.CpuUsage;
            Line(text, "used_cpu_sys", used.PrivilegedTime.TotalSeconds.ToString("F6", CultureInfo.InvariantCulture));
            Line(text, "used_cpu_user", used.UserTime.TotalSeconds.ToString("F6", CultureInfo.InvariantCulture));
        }),
        ("Cluster", static (_, text) => Line(text, "cluster_enabled", 0)),
        ("RaftKv", static (subject, text) =>
        {
            var cluster = subject.Session.Server.Describe();
            Line(text, "default_group", cluster.DefaultGroup);
            foreach (var group in cluster.Groups)
                text.Append(CultureInfo.InvariantCulture,
                    $"group{group.Id}:leader={group.Leader},term={group.Term},commit={group.Commit},applied={group.Applied}\r\n");
        }),
        (Keyspace, static (subject, text) =>
        {
            // Keys with an expiry are not counted, but monitors require the field.
            foreach (var database in (subject.Databases ?? []).Where(d => d.Keys > 0).OrderBy(d => d.Number))
                text.Append(CultureInfo.InvariantCulture, $"db{database.Number}:keys={database.Keys},expires=0,avg_ttl=0\r\n");
        }),
    ];

    /// <summary>INFO [section ...] without the number of keys.</summary>
    public static void Info(RespSession session, RespArguments a) => Write(session, Choose(a), null);

    /// <summary>INFO with the number of keys. If a group does not answer, the reply omits them.</summary>
    public static ReplyPlan InfoWithKeys(RespSession session, RespArguments a, CommandSink sink) =>
        new KeyspaceCount(Choose(a)).BeginWithDatabases(session, sink) with { HandlesFailures = true };

    /// <summary>
    /// True if the number of keys is requested and all its groups have a reachable leader. INFO must answer without a
    /// leader, too.
    /// </summary>
    public static bool CanCountKeys(RespSession session, RespArguments a) =>
        Choose(a)[^1] && session.Server.Executor.IsLeaderReachable(PartitionRoute.Catalogue.Group) && IsServed(session, session.KeysOf(0));

    private static bool IsServed(RespSession session, IKeyRouter keys)
    {
        for (var i = 0; i < keys.Partitions; i++)
        {
            // An unknown route is resolved by the request itself.
            if (keys.RouteOfPartition(i) is var route && route != PartitionRoute.Unknown && !session.Server.Executor.IsLeaderReachable(route.Group))
                return false;
        }

        return true;
    }

    private static bool Write(RespSession session, bool[] chosen, IReadOnlyList<Database>? databases)
    {
        var text = new StringBuilder();
        for (var i = 0; i < Sections.Length; i++)
        {
            if (!chosen[i])
                continue;
            if (text.Length > 0)
                text.Append("\r\n");
            text.Append(CultureInfo.InvariantCulture, $"# {Sections[i].Name}\r\n");
            Sections[i].Write(new Subject(session, databases), text);
        }

        session.Writer.Text(text.ToString());
        return true;
    }

    /// <summary>Returns which sections are requested.</summary>
    private static bool[] Choose(RespArguments a)
    {
        var chosen = new bool[Sections.Length];
        for (var i = 0; i < chosen.Length; i++)
        {
            var name = Encoding.ASCII.GetBytes(Sections[i].Name);
            chosen[i] = a.Count == 1;
            for (var k = 1; k < a.Count && !chosen[i]; k++)
                chosen[i] = a.Is(k, name) || a.Is(k, "ALL"u8) || a.Is(k, "EVERYTHING"u8) || a.Is(k, "DEFAULT"u8);
        }

        return chosen;
    }

    /// <summary>Formats a size like Redis: 1.53M.</summary>
    private static string ReadableSize(long bytes)
    {
        var (value, unit) = ((double)bytes, 0);
        for (; value >= 1024 && unit < 4; unit++)
            value /= 1024;
        return unit == 0 ? $"{bytes}B" : string.Create(CultureInfo.InvariantCulture, $"{value:F2}{"BKMGT"[unit]}");
    }

    private static void Line<T>(StringBuilder text, string name, T value) => text.Append(CultureInfo.InvariantCulture, $"{name}:{value}\r\n");

    /// <summary>Counts the keys of the databases, one after the other.</summary>
    private sealed class KeyspaceCount(bool[] sections) : WalkingCommand
    {
        private List<Database> _databases = [];
        private int _current;

        protected override bool OnCatalogueRead(RespSession session, RespOperation operation, CommandResult result)
        {
            _databases = ReadDatabaseList(result).ConvertAll(number => new Database(number, session.KeysOf(number)));
            return _databases.TrueForAll(d => IsServed(session, d.Router))
                ? BeginWalk(_databases[0].Router, operation) : Write(session, sections, null);
        }

        protected override void EncodeVisit(PooledBuffer into, byte[]? after) => CountCommand.Encode(into);

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            _databases[_current].Keys += result.Number;
            if (TryVisitNext(operation))
                return false;
            return ++_current < _databases.Count ? BeginWalk(_databases[_current].Router, operation) : Write(session, sections, _databases);
        }

        protected override bool OnFailed(RespSession session, RespOperation operation, string error)
        {
            Write(session, sections, null);
            return true;
        }
    }
}
