using System.Buffers.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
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

    public static bool HasKeyEventChannel(RespSession session, RespArguments a)
    {
        for (var i = 1; i < a.Count; i++)
        {
            if (session.Server.Channels.GetsEvents(a[i], PubSubCommands.KindOf(a) == SubscriptionKind.Pattern))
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
        var kind = PubSubCommands.KindOf(a);
        if (PubSubCommands.DescribeRefusal(session, a, kind) is { } refusal)
            return ReplyPlan.Fail(refusal);
        var request = new SubscriptionRequest(kind == SubscriptionKind.Pattern);
        for (var i = 1; i < a.Count; i++)
            request.Add(a[i].ToArray(), session);
        return request.Begin(session, sink);
    }

    private static void Follow(ServerContext server, string channels, IKeyRouter keys, int database, string? position, bool isNew = false) =>
        server.Channels.StartKeyEvents(channels, database, () =>
        {
            var changes = server.WatchKeys?.Invoke(keys) ?? Watch(server, keys, ""u8, hasEvents: server.Channels.InitialSetting is not null);
            return new KeyEvents(server.Channels, channels, changes, position, server.Clock, server.Logger, database)
            {
                IsNew = isNew,
                FindBeginning = () => keys.Layout is { } layout ? BeginningOf(layout) : null,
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
            var first = BeginningOf(layout);
            Follow(server, channels, server.RoutesOfDatabase(tenant, id, database.Number), database.Number, first, isNew: true);
        }
    }

    private static WatchChanges Watch(ServerContext server, IKeyRouter keys, ReadOnlySpan<byte> prefix, bool hasEvents = false)
    {
        var tenant = new Tenant(server.Executor, keys, new CommandLimits(), server.RequestTimeout);
        var begin = prefix.ToArray();
        return (from, stopped) => tenant.WatchAsync(begin, new WatchOptions { From = from, HasEvents = hasEvents }, stopped);
    }

    private static string BeginningOf(KeyLayout layout) => WatchPosition.Format(layout, [.. Enumerable.Repeat(1UL, layout.Partitions.Count)]);

    /// <summary>The channels that a client subscribes to, and the change feeds that they need.</summary>
    private sealed class SubscriptionRequest(bool isPattern) : WalkingCommand
    {
        private readonly List<byte[]> _names = [];

        // Databases whose partitions have not all been read, and the revisions of the first one's partitions.
        private readonly SortedSet<int> _databases = [];
        private readonly List<ulong> _revisions = [];

        // Start positions of the change feeds.
        private readonly List<(int Database, string Position)> _feeds = [];
        private string? _cataloguePosition;

        // True if a pattern covers all databases, including later ones.
        private bool _coversAllDatabases;

        public void Add(byte[] name, RespSession session)
        {
            _names.Add(name);
            if (!session.Server.Channels.GetsEvents(name, isPattern))
                return;
            var database = DatabaseOf(name, isPattern);
            // A feed would create its database. The catalogue's feed waits for it instead.
            var mayBeMissing = database is { } number && session.KeysOf(number) is ReaderDatabase { MayBeMissing: true };
            _databases.Add(mayBeMissing ? 0 : database ?? 0);
            _coversAllDatabases |= mayBeMissing || (isPattern && database is null);
        }

        public ReplyPlan Begin(RespSession session, CommandSink sink)
        {
            if (!_coversAllDatabases)
                return Begin(session.KeysOf(_databases.Min), sink);
            EncodeVisit(sink.BeginCommand(), null);
            return Plan;
        }

        protected override void EncodeVisit(PooledBuffer into, byte[]? after) => WatchCommand.Encode(into, 0, 0, isWhole: false, []);

        protected override bool OnCatalogueRead(RespSession session, RespOperation operation, CommandResult result)
        {
            if (_cataloguePosition is not null)
            {
                _databases.UnionWith(ReadDatabaseList(result));
                return BeginWalk(session.KeysOf(_databases.Min), operation);
            }

            WatchCommand.ReadResult(result, out var revision);
            _cataloguePosition = WatchPosition.Format(new FixedRoute(PartitionRoute.Catalogue).Layout!, [revision]);
            // Read after the position: a database that is missing in this list is in the change feed.
            operation.Command.Clear();
            EncodeDatabaseList(session, operation.Command);
            return false;
        }

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            WatchCommand.ReadResult(result, out var revision);
            _revisions.Add(revision);
            if (TryVisitNext(operation))
                return false;
            // A position has a revision for each partition of one layout. If a visited partition was split, all are read again.
            if (_revisions.Count == Walk.Layout.Partitions.Count)
            {
                _feeds.Add((_databases.Min, WatchPosition.Format(Walk.Layout, [.. _revisions])));
                _databases.Remove(_databases.Min);
            }

            _revisions.Clear();
            if (_databases.Count > 0)
                return BeginWalk(session.KeysOf(_databases.Min), operation);
            session.Channel.Begin(silent: false);
            foreach (var name in _names)
                session.Subscribe(name, isPattern ? SubscriptionKind.Pattern : SubscriptionKind.Channel);
            if (_cataloguePosition is not null)
                FollowCatalogue(session, _cataloguePosition);
            foreach (var (database, position) in _feeds)
                Follow(session.Server, session.ChannelScope, session.SharedKeysOf(database), database, position);
            return true;
        }
    }
}
