using System.Buffers.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// SUBSCRIBE and PSUBSCRIBE for keyspace notifications. The command first reads the revision of each partition, so that
/// the client receives every change after the reply. For a pattern over all databases it also follows the catalogue's
/// list of databases, to include new ones from their first change.
/// </summary>
internal static class KeyEventCommands
{
    /// <summary>Key of the change feed of the catalogue, among those of the databases.</summary>
    private const int Catalogue = -1;

    private static readonly ReplyFormat CatalogueRead =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        var request = (SubscriptionRequest)plan.State!;
        if (!request.CoversAllDatabases)
            return ReadNextDatabase(s, operation, request);
        WatchCommand.ReadResult(result, out var revision);
        request.Feeds.Add((Catalogue, PositionOf(new FixedRoute(PartitionRoute.Catalogue), [revision])));
        // Read after the position: a database that is missing in this list is in the change feed.
        operation.Command.Clear();
        ScanCommand.Encode(operation.Command, TenantDatabase.PrefixOf(s.TenantId), [], false, [], TenantDatabase.Count, ScanCommand.PageCeiling);
        operation.Plan = new ReplyPlan { Write = DatabasesListed, ResultCount = 1, IsExclusive = true, State = request };
        return false;
    };

    private static readonly ReplyFormat DatabasesListed =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        var request = (SubscriptionRequest)plan.State!;
        for (var page = result.Scan; page.MoveNext();)
            request.Databases.Add(TenantDatabase.Read(page.Key, page.Value).Number);
        return ReadNextDatabase(s, operation, request);
    };

    private static readonly ReplyFormat PartitionRead =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        var request = (SubscriptionRequest)plan.State!;
        WatchCommand.ReadResult(result, out var revision);
        request.Revisions.Add(revision);
        if (operation.TryNextPartition())
        {
            operation.Plan = plan;
            return false;
        }

        var database = request.Databases.Min;
        if (PositionOf(s.KeysOf(database), [.. request.Revisions]) is { } position)
        {
            request.Databases.Remove(database);
            request.Feeds.Add((database, position));
        }

        // Without a position a partition was split during the requests, and all partitions are read again.
        return ReadNextDatabase(s, operation, request);
    };

    public static bool HasKeyEventChannel(RespSession session, RespArguments a)
    {
        for (var i = 1; i < a.Count; i++)
        {
            if (session.Server.Channels.GetsEvents(a[i], PubSubCommands.IsPattern(a)))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Returns the database of a channel or pattern; null for a pattern over several databases and for other channels.
    /// </summary>
    public static int? DatabaseOf(ReadOnlySpan<byte> name, bool isPattern)
    {
        var literal = isPattern && name.IndexOfAny("*?[\\"u8) is var special and >= 0 ? name[..special] : name;
        if (!literal.StartsWith("__keyspace@"u8) && !literal.StartsWith("__keyevent@"u8))
            return null;
        var number = literal["__keyspace@".Length..];
        return Utf8Parser.TryParse(number, out int database, out var length) && length < number.Length && database is >= 0 and < TenantDatabase.Count
            ? database : null;
    }

    public static ReplyPlan Subscribe(RespSession session, RespArguments a, CommandSink sink)
    {
        var request = new SubscriptionRequest(PubSubCommands.IsPattern(a));
        if (PubSubCommands.DescribeRefusal(session, a, request.IsPattern) is { } refusal)
            return ReplyPlan.Fail(refusal);
        for (var i = 1; i < a.Count; i++)
            request.Add(a[i].ToArray(), session.Server.Channels);
        WatchCommand.Encode(sink.BeginCommand(), 0, 0, isWhole: false, []);
        // The first request goes to the selected database if it is the only one, else to the catalogue.
        return !request.CoversAllDatabases && request.Databases.SetEquals([session.Database])
            ? new ReplyPlan { Write = PartitionRead, ResultCount = 1, IsExclusive = true, State = request }
            : new ReplyPlan { Write = CatalogueRead, ResultCount = 1, IsExclusive = true, IsForCatalogue = true, State = request };
    }

    /// <summary>Reads the partitions of the next database, or subscribes if there is none left.</summary>
    private static bool ReadNextDatabase(RespSession session, RespOperation operation, SubscriptionRequest request)
    {
        request.Revisions.Clear();
        if (request.Databases.Count > 0)
        {
            operation.Command.Clear();
            WatchCommand.Encode(operation.Command, 0, 0, isWhole: false, []);
            operation.Plan = new ReplyPlan { Write = PartitionRead, ResultCount = 1, IsExclusive = true, State = request };
            operation.AddressPartition(session.KeysOf(request.Databases.Min), 0);
            return false;
        }

        session.Channel.Begin(silent: false);
        foreach (var name in request.Names)
            session.Subscribe(name, request.IsPattern);
        foreach (var (database, position) in request.Feeds)
        {
            if (database == Catalogue)
                FollowCatalogue(session, position);
            else
                Follow(session.Server, session.ChannelScope, session.KeysOf(database), database, position);
        }

        return true;
    }

    private static void Follow(ServerContext server, string channels, IKeyRouter keys, int database, string? position, bool isNew = false) =>
        server.Channels.StartKeyEvents(channels, database, () =>
        {
            var changes = server.WatchKeys?.Invoke(keys) ?? Watch(server, keys, ""u8, hasEvents: server.Channels.InitialSetting is not null);
            return new KeyEvents(server.Channels, channels, changes, position, server.Clock, server.Logger, database)
            {
                IsNew = isNew, FindBeginning = () => PositionOf(keys, [.. Enumerable.Repeat(1UL, keys.Partitions)]),
            };
        });

    private static void FollowCatalogue(RespSession session, string? position)
    {
        var (server, channels, tenant, id) = (session.Server, session.ChannelScope, session.Tenant, session.TenantId);
        var watch = Watch(server, new FixedRoute(PartitionRoute.Catalogue), TenantDatabase.PrefixOf(id));
        server.Channels.StartKeyEvents(channels, Catalogue,
            () => new KeyEvents(server.Channels, channels, watch, position, server.Clock, server.Logger, onChange: OnChange));

        void OnChange(Change change)
        {
            if (change.Entry is not { } entry)
                return;
            var database = TenantDatabase.Read(change.Key.Span, entry.Value.Span);
            // The feed begins before the first change, because a request created the database.
            var layout = new KeyLayout(database.Partitions[0], [.. database.Partitions.Select(p => new PartitionShare(p, 0))]);
            var first = WatchPosition.Format(layout, [.. Enumerable.Repeat(1UL, database.Partitions.Count)]);
            Follow(server, channels, server.RoutesOfDatabase(tenant, id, database.Number), database.Number, first, isNew: true);
        }
    }

    private static WatchChanges Watch(ServerContext server, IKeyRouter keys, ReadOnlySpan<byte> prefix, bool hasEvents = false)
    {
        var tenant = new Tenant(server.Executor, keys, new CommandLimits(), server.RequestTimeout);
        var begin = prefix.ToArray();
        return (from, stopped) => tenant.WatchAsync(begin, new WatchOptions { From = from, HasEvents = hasEvents }, stopped);
    }

    /// <summary>Returns the position after the revisions of all partitions; null if the partitions have changed.</summary>
    private static string? PositionOf(IKeyRouter keys, ReadOnlySpan<ulong> revisions) =>
        keys.Layout is { } layout && layout.Partitions.Count == revisions.Length ? WatchPosition.Format(layout, revisions) : null;

    /// <summary>The channels that a client subscribes to, and the change feeds that they need.</summary>
    private sealed record SubscriptionRequest(bool IsPattern)
    {
        public List<byte[]> Names { get; } = [];

        /// <summary>Databases whose partitions have not been read.</summary>
        public SortedSet<int> Databases { get; } = [];

        /// <summary>True if a pattern covers all databases, including later ones.</summary>
        public bool CoversAllDatabases { get; private set; }

        /// <summary>Revisions of the partitions of the first database in <see cref="Databases"/>.</summary>
        public List<ulong> Revisions { get; } = [];

        /// <summary>Databases with the start positions of their change feeds.</summary>
        public List<(int Database, string? Position)> Feeds { get; } = [];

        public void Add(byte[] name, ChannelHub hub)
        {
            Names.Add(name);
            if (!hub.GetsEvents(name, IsPattern))
                return;
            if (DatabaseOf(name, IsPattern) is { } database)
            {
                Databases.Add(database);
                return;
            }

            Databases.Add(0);
            CoversAllDatabases |= IsPattern;
        }
    }
}
