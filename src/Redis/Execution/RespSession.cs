using System.Net;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Transactions;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// State of one client: its settings, tenant, database, subscriptions and MULTI. Used by its connection. CLIENT LIST
/// reads it from other threads.
/// Invariant: before authentication only AUTH, HELLO, RESET and QUIT are executed where a token is required
/// (TenantCommandTests).
/// Invariant: a client whose token can only read changes nothing: no value, lock, expiry or message (RoleTests).
/// Invariant: a client that authenticates again for the same tenant keeps its watched keys and subscriptions; for
/// another tenant it loses them (RenewedTokenTests, FormerTenantTests).
/// </summary>
internal sealed class RespSession(ServerContext server, IClients clients, long id, string remoteAddress, string localAddress) : IDisposable
{
    /// <summary>Error text of Redis.</summary>
    public const string TooManyClients = "ERR max number of clients reached";

    /// <summary>Memory of a key in a transaction over several groups: its command and its result, with their copies.</summary>
    private const int KeyBytes = 384;

    private const string DefaultChannels = TenantRecord.Default + ":0";

    private TenantLimiter? _limiter;
    private WriteTurns.Turn? _turn;
    private TokenUses.Use? _tokenUse;

    private RouteLookup? _routes;

    // End of the latest wait for a feature level.
    private long _levelDeadline = long.MinValue;

    // See MessagePlace.Sender; 0 until a message of the connection has a number.
    private ulong _sender;

    // Routers of the tenant's databases that the client has used.
    private IKeyRouter?[] _databases = [server.Keys];

    public ServerContext Server => server;

    public IClients Clients => clients;

    /// <summary>Number of the connection, unique on this node since its start.</summary>
    public long Id => id;

    public string RemoteAddress => remoteAddress;

    /// <summary>IP address of the client; null if its socket has none.</summary>
    public IPAddress? ClientAddress => IPEndPoint.TryParse(remoteAddress, out var client) ? client.Address : null;

    public string LocalAddress => localAddress;

    /// <summary>Descriptor of the socket; -1 if unknown.</summary>
    public int Descriptor { get; init; } = -1;

    public DateTimeOffset ConnectedAt { get; } = server.Clock.GetUtcNow();

    /// <summary>Time of the last received bytes, by the monotonic clock.</summary>
    public long LastActiveAt { get; set; } = server.Clock.GetTimestamp();

    /// <summary>The last command; null if there was none or it was unknown.</summary>
    public RespCommand? LastCommand { get; set; }

    /// <summary>Buffer sizes of the connection; null until it begins.</summary>
    public IConnectionBuffers? Buffers { get; set; }

    /// <summary>Rights of the client's token; null if the client has not shown one.</summary>
    public TokenGrant? Grant { get; private set; }

    /// <summary>The connection's place at its port; null for a session without a socket.</summary>
    public ClientAdmission.Place? Place { get; set; }

    /// <summary>True if the client's token can only read.</summary>
    public bool IsReader => Grant is { Role: TokenRole.ReadOnly };

    /// <summary>Disconnects the client. Callable from any thread.</summary>
    public Action Disconnect { get; set; } = static () => { };

    /// <summary>Makes the connection run. Callable from any thread.</summary>
    public Action Wake { get; set; } = static () => { };

    /// <summary>The command that waits for data; null if there is none. Any thread may read it.</summary>
    public BlockingCommand? Blocked { get; set; }

    /// <summary>Null if no RENAME or COPY has begun since all commands were answered.</summary>
    public RenamedKeys? RenamedKeys { get; set; }

    /// <summary>What <see cref="IScripts"/> keeps for the client; null before its first script.</summary>
    public object? ScriptState { get; set; }

    /// <summary>The result of <see cref="RespCommand.TryPrepare"/> for the current command, or null. It is disposed when it is replaced.</summary>
    public IDisposable? Prepared
    {
        get;
        set
        {
            field?.Dispose();
            field = value;
        }
    }

    public ReplyChannel Channel { get; } = new();

    public RespWriter Writer => Channel.Writer;

    /// <summary>Name from CLIENT SETNAME; printable and without spaces.</summary>
    public string Name { get; set; } = "";

    public string LibraryName { get; set; } = "";

    public string LibraryVersion { get; set; } = "";

    public MultiExec MultiExec { get; } = new();

    public Subscriber Subscriber { get; } = new(server.Limits.MaxMessageBytes);

    /// <summary>
    /// No further command is executed until this task ends: a long published message is still being sent, other
    /// clients write the same key first, a SCAN waits for its cursor, or a command waits for routes or a feature level.
    /// Null if there was no reason yet.
    /// </summary>
    public Task? PauseTask { get; private set; }

    /// <summary>True if the other nodes were asked for the cursor or the scripts of the next command.</summary>
    public bool HasAskedNodes { get; private set; }

    /// <summary>True after QUIT and after bytes that are not RESP: the connection ends after the reply.</summary>
    public bool ClosesAfterReply { get; set; }

    /// <summary>
    /// True if the client has closed its side of the connection or is being disconnected, so that no command may wait
    /// for long.
    /// </summary>
    public bool IsDisconnecting { get; set; }

    /// <summary>True while the server stops. The connection is closed when the client has its replies.</summary>
    public bool IsServerStopping
    {
        get;
        set
        {
            field = value;
            // Ends a pause for a feature level.
            if (PauseTask is { IsCompleted: false })
                server.Level?.Signal();
        }
    }

    public long Commands { get; private set; }

    public string Tenant { get; private set; } = TenantRecord.Default;

    public uint TenantId { get; private set; }

    /// <summary>
    /// Scope of the client's channels: the tenant's name and id, so that a new tenant with the same name has its own
    /// channels.
    /// </summary>
    public string ChannelScope { get; private set; } = DefaultChannels;

    public int Database { get; private set; }

    public IKeyRouter Keys { get; private set; } = server.Keys;

    /// <summary>False if the selected database is one partition for ever, as database 0 of the default tenant is.</summary>
    public bool CanSplit => Keys.Layout is not { Tenant: 0, Partitions.Count: 1 };

    /// <summary>True if two keys are in different partitions, or can be after a split.</summary>
    public bool CanSeparate(ReadOnlySpan<byte> key, ReadOnlySpan<byte> other) => CanSplit && Keys.HashOf(key) != Keys.HashOf(other);

    /// <summary>Selects a database of the tenant, 0 to <see cref="TenantDatabase.Count"/> - 1.</summary>
    public void Select(int database) => (Database, Keys) = (database, KeysOf(database));

    /// <summary>SELECT: selects the database that an argument names. Returns an error text, or null.</summary>
    public string? TrySelect(ReadOnlySpan<byte> argument)
    {
        if (Replies.ReadDatabase(argument, out var database) is { } problem)
            return problem;
        Select(database);
        return null;
    }

    public IKeyRouter KeysOf(int database)
    {
        if (database >= _databases.Length)
            Array.Resize(ref _databases, TenantDatabase.Count);
        if (_databases[database] is { } known)
            return known;
        var keys = server.RoutesOfDatabase(Tenant, TenantId, database);
        return _databases[database] = IsReader ? new ReaderDatabase(keys, server.Executor) : keys;
    }

    /// <summary>Like <see cref="KeysOf"/>, for work that clients of other roles join, unless the database may be missing.</summary>
    public IKeyRouter SharedKeysOf(int database) =>
        KeysOf(database) is ReaderDatabase { MayBeMissing: false } reader ? reader.ByName : KeysOf(database);

    /// <summary>True if the partitions of a database are unknown. Another client may have created one that a reader has found missing.</summary>
    public static bool NeedsRoutes(IKeyRouter keys) => keys.Layout is null || keys is ReaderDatabase { MayBeMissing: true };

    /// <summary>Returns the log time of a key's group, by which the key expires.</summary>
    public GroupTime TimeOf(ReadOnlySpan<byte> key) => TimeOf(Keys, key);

    /// <summary>Returns the log time of the group of a key in any database.</summary>
    public GroupTime TimeOf(IKeyRouter keys, ReadOnlySpan<byte> key) => server.Executor.TimeOf(keys.RouteOf(keys.HashOf(key)).Group);

    /// <summary>
    /// True if the client must authenticate first: the server requires a token, or the client named a tenant and was
    /// refused. Otherwise the client would use keys of the default tenant by mistake.
    /// </summary>
    public bool NeedsAuthentication { get; private set; } = server.RequiresToken;

    /// <summary>
    /// Begins the authentication for a tenant. The client leaves another tenant at once. Renewing the token of the same
    /// tenant changes nothing, even if it fails.
    /// </summary>
    public void BeginAuthentication(string tenant)
    {
        if (tenant != Tenant)
            LeaveTenant();
    }

    /// <summary>
    /// Enters a tenant after a valid token. A client that is already in the tenant keeps its state. Returns an error text
    /// if the tenant's quota or the port has no room for the client, or null.
    /// </summary>
    public string? TryEnterTenant(string tenant, TenantRecord record, ulong revision, TokenGrant grant)
    {
        var channels = $"{tenant}:{record.Id}";
        var isAnother = channels != ChannelScope;
        // Also true for a new tenant with the name of a dropped one.
        if (isAnother)
            LeaveTenant();
        if (_limiter is not null)
            _limiter.ApplyLimits(record);
        else if (TryUseLimiter(tenant, record) is { } refusal)
            return $"{Replies.QuotaCode} {refusal}";
        if (!TryTakePlace(ClientAdmission.OwnerOf(grant)))
            return TooManyClients;
        if (isAnother)
        {
            (Tenant, ChannelScope) = (tenant, channels);
            (TenantId, _databases) = (record.Id, [tenant == TenantRecord.Default ? server.Keys : server.RoutesOf(tenant, record, revision)]);
            Select(Database);
        }

        NeedsAuthentication = false;
        Use(grant);
        return null;
    }

    /// <summary>Gives this session, which executes the commands of a script, the tenant and the rights of the script's caller.</summary>
    public void ActFor(RespSession caller) =>
        (Tenant, TenantId, ChannelScope, Grant, _databases) = (caller.Tenant, caller.TenantId, caller.ChannelScope, caller.Grant, caller._databases);

    /// <summary>Counts the connection for an owner. Without a place, it ends after the reply, as in Redis.</summary>
    private bool TryTakePlace(string owner)
    {
        if (Place?.TryEnter(owner) is not false)
            return true;
        ClosesAfterReply = true;
        return false;
    }

    private void Use(TokenGrant grant)
    {
        _tokenUse?.Dispose();
        (Grant, Subscriber.IsReader) = (grant, grant.Role == TokenRole.ReadOnly);
        ResetRoutersOfOtherRole();
        _tokenUse = server.TokenUses.Begin(grant, Disconnect);
    }

    /// <summary>The router of a database depends on the role, which a new token can change. An EXEC must not mix the two kinds.</summary>
    private void ResetRoutersOfOtherRole()
    {
        if (!_databases.Skip(1).Any(keys => keys is not null && keys is ReaderDatabase != IsReader))
            return;
        MultiExec.InvalidateWatched();
        _databases = [_databases[0]];
        Select(Database);
    }

    /// <summary>Leaves the tenant: subscriptions end, and an EXEC that depends on watched keys will fail.</summary>
    private void LeaveTenant()
    {
        NeedsAuthentication = true;
        MultiExec.InvalidateWatched();
        var output = Writer.Output;
        Channel.Begin(silent: false);
        foreach (var kind in Subscriber.Kinds)
        {
            foreach (var name in Subscriber.NamesOf(kind).ToList())
                Unsubscribe(name, kind);
        }

        Writer.Output = output;
        ReleaseTenant();
    }

    private string? TryUseLimiter(string tenant, TenantRecord? record)
    {
        var limiter = server.Limiters.Acquire(tenant);
        if (record is not null)
            limiter.ApplyLimits(record);
        if (limiter.TryAddConnection() is { } refusal)
        {
            server.Limiters.Release(limiter);
            return refusal;
        }

        _limiter = limiter;
        return null;
    }

    /// <summary>
    /// Returns why a command is refused whatever its arguments are, or null. Reasons: missing authentication,
    /// a full port, subscriptions in RESP2, an exceeded quota.
    /// </summary>
    public string? DescribeRefusal(RespCommand command)
    {
        if (NeedsAuthentication)
            return command.IsAllowedWithoutToken ? null : Replies.NotAuthenticated;
        // Where no token is required, the first command shows that the client stays in the default tenant.
        if (Place is { HasEntered: false } && !command.IsAllowedWithoutToken && !TryTakePlace(Tenant))
            return TooManyClients;
        if (_tokenUse is { IsConfirmed: false } && !command.IsAllowedWithoutToken)
            return $"CLUSTERDOWN {TokenUses.Unconfirmed}";
        if (Grant is not null && DescribeMissingRole(command) is { } missing)
            return missing;
        if (IsInSubscribeMode && !command.IsAllowedWhileSubscribed)
            return $"ERR Can't execute '{command.Name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
        return command.Encode is null || command.IsLocalInMulti || command.IsAllowedWithoutToken ? null : DescribeQuotaRefusal(command.IgnoresQuota);
    }

    /// <summary>Returns why the client's token does not allow a command, or null.</summary>
    public string? DescribeMissingRole(RespCommand command) => Grant is { Role: TokenRole.ReadOnly } grant && command.NeedsWriteAccess
        ? $"NOPERM The token '{grant.Name}' can only read, and '{command.Name}' needs a token with the role read-write" : null;

    /// <summary>Returns which quota keeps the client from beginning an operation, or null.</summary>
    public string? DescribeQuotaRefusal(bool ignoresOperations = false)
    {
        // A connection counts for the default tenant only when it uses keys there, not on its way to another tenant.
        var refusal = _limiter is null ? TryUseLimiter(Tenant, null) : ignoresOperations ? null : _limiter.OperationRefusal;
        return refusal is null ? null : $"{Replies.QuotaCode} {refusal}";
    }

    /// <summary>Number of keys above which a request is not built. Each partition may be in a group with a ceiling of its own.</summary>
    public long MaxKeys => Math.Clamp(server.Memory.HeapBesideData / KeyBytes, CommandLimits.AccessCeiling,
        (long)CommandLimits.AccessCeiling * Math.Max(Keys.Partitions, 1));

    /// <summary>
    /// Counts an operation that begins or is queued for EXEC. If the quota is used up, an allowed operation such as the
    /// renewal of a lock costs only its bytes. Otherwise a client with many locks would never be served again.
    /// </summary>
    public void CountOperation(long bytes = 0)
    {
        if (_limiter is { OperationRefusal: null } limiter)
            limiter.CountOperations();
        // Counted in any case: EXEC is not refused, although its queued commands may have used up the quota.
        CountBytes(bytes);
    }

    /// <summary>Counts work that is done already, even if the quota is used up.</summary>
    public void CountOperations(int operations) => _limiter?.CountOperations(operations);

    /// <summary>Counts further bytes of an operation, such as its result.</summary>
    public void CountBytes(long bytes) => _limiter?.CountBytes(bytes);

    /// <summary>True if the client treats every reply as a message: it is subscribed and uses RESP2.</summary>
    public bool IsInSubscribeMode => Subscriber.Count > 0 && Writer.Protocol < 3;

    public void Subscribe(byte[] name, SubscriptionKind kind)
    {
        if (Subscriber.TryAdd(name, kind))
            server.Channels.Subscribe(ChannelHub.ScopeOf(ChannelScope, kind), Subscriber, name, kind == SubscriptionKind.Pattern);
        Subscriber.WriteSubscription(Writer, kind, name, hasEnded: false);
    }

    /// <summary>
    /// Ends a subscription and writes the reply. Earlier messages are written before it.
    /// Invariant: no message of a subscription follows the reply that ends it (RespPubSubTests).
    /// </summary>
    public void Unsubscribe(byte[] name, SubscriptionKind kind)
    {
        if (Subscriber.TryRemove(name, kind))
            server.Channels.Unsubscribe(ChannelHub.ScopeOf(ChannelScope, kind), Subscriber, name, kind == SubscriptionKind.Pattern);
        while (Subscriber.TryWrite(Writer))
        {
        }

        Subscriber.WriteSubscription(Writer, kind, name, hasEnded: true);
    }

    /// <summary>Writes a command to the cluster's audit log if the client is an administrator; else returns null.</summary>
    public AuditAction? BeginAudit(string command) => Grant is { IsAdministrator: true } grant
        ? server.Administration.Trail?.Begin(grant.Name, RemoteAddress, command.Split(' ')[0], $"{command} of tenant {Tenant}") : null;

    /// <summary>Returns the place of the next message; null as long as no message of the connection has had a number.</summary>
    public MessagePlace? PlaceOfMessage(ulong source = 0, long number = 0)
    {
        if (number != 0 && _sender == 0)
            _sender = HeldKey.HashOf((uint)id, Encoding.UTF8.GetBytes(server.NodeName)) | 1;
        return _sender == 0 ? null : new MessagePlace(_sender, source, number);
    }

    /// <param name="place">Null for a message that belongs to no commit.</param>
    public Publication Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload, SubscriptionKind kind, MessagePlace? place = null)
    {
        var publication = server.Channels.Publish(ChannelHub.ScopeOf(ChannelScope, kind), channel, payload, place ?? PlaceOfMessage());
        PauseAfterMessage(payload.Length);
        return publication;
    }

    public void PauseAfterMessage(int length) => PauseTask = server.Channels.WaitUntilSent(length, server.Clock) ?? PauseTask;

    /// <summary>
    /// Asks the other nodes, once for each command, for a cursor that this node does not have. False if their answers are missing;
    /// <see cref="PauseTask"/> then ends with them.
    /// </summary>
    public bool TryFetchCursor(ulong cursor)
    {
        if (HasAskedNodes || server.Cursors.Contains(cursor))
            return true;
        PauseForNodes(CursorExchange.FetchAsync(server, ChannelScope, MultiExec.QueuedDatabase ?? Database, cursor, IsReader));
        return PauseTask!.IsCompleted;
    }

    public void PauseForNodes(Task answers) => (HasAskedNodes, PauseTask) = (true, answers);

    /// <summary>
    /// Loads the routes of a command's database if they are unknown, because checks and encodings depend on its partitions.
    /// Returns as <see cref="TryRefreshRoutes"/> does.
    /// </summary>
    public bool TryLoadRoutes(RespCommand command, out string? error)
    {
        error = null;
        var keys = MultiExec.QueuedDatabase is { } database ? KeysOf(database) : Keys;
        return !NeedsRoutes(keys) || !command.UsesDatabase || TryRefreshRoutes(keys, out error);
    }

    /// <summary>
    /// Looks up routes, once for each command. Returns false with an error reply if that has failed, and false without one while the command has
    /// to wait for <see cref="PauseTask"/>.
    /// </summary>
    public bool TryRefreshRoutes(IKeyRouter keys, out string? error)
    {
        _routes ??= new RouteLookup(server);
        var lookup = _routes.RunAsync(keys);
        PauseTask = lookup;
        var hasEnded = lookup.IsCompleted;
        error = hasEnded ? lookup.Result : null;
        return hasEnded && error is null;
    }

    /// <summary>
    /// Pauses until a condition about the feature level holds. False after the request timeout, and then for as long again, so
    /// that the commands of a pipeline do not wait one after the other.
    /// </summary>
    public bool TryPauseForLevel(LevelGate gate, Func<bool> isDecided)
    {
        var now = server.Executor.Now;
        if (now >= _levelDeadline + server.RequestTimeoutNanoseconds)
            _levelDeadline = now + server.RequestTimeoutNanoseconds;
        if (now >= _levelDeadline || IsServerStopping)
            return false;
        var left = TimeSpan.FromTicks((_levelDeadline - now) / TimeSpan.NanosecondsPerTick);
        PauseTask = gate.WaitAsync(() => IsServerStopping || isDecided(), left, CancellationToken.None);
        return !PauseTask.IsCompleted;
    }

    /// <summary>
    /// Joins the queue of clients that read and then write a key. False if it is not the client's turn; <see
    /// cref="PauseTask"/> then ends when it is.
    /// </summary>
    public bool TryBeginWriteTurn(ReadOnlySpan<byte> key)
    {
        _turn ??= server.WriteTurns.Join(Keys.HashOf(key));
        PauseTask = _turn.Wait;
        return PauseTask.IsCompleted;
    }

    public void PauseUntil(Task task) => PauseTask = task;

    public void EndWriteTurn()
    {
        _turn?.End();
        _turn = null;
    }

    /// <param name="keepsPrepared">True for an EXEC whose local commands run with its reply.</param>
    public void OnCommandExecuted(bool keepsPrepared = false)
    {
        if (Prepared is not null && !keepsPrepared)
            Prepared = null;
        Commands++;
        HasAskedNodes = false;
        _routes?.OnCommandExecuted();
        Channel.OnCommandExecuted();
    }

    /// <summary>RESET: restores the state of a new connection.</summary>
    public void Reset()
    {
        Channel.Reset();
        Name = "";
        ReleaseTenant();
        (Tenant, NeedsAuthentication, ChannelScope) = (TenantRecord.Default, server.RequiresToken, DefaultChannels);
        (TenantId, _databases) = (0, [server.Keys]);
        Select(0);
        MultiExec.Discard();
    }

    public void Dispose()
    {
        Blocked?.Leave();
        EndWriteTurn();
        ReleaseTenant();
        Prepared = null;
        MultiExec.Dispose();
    }

    private void ReleaseTenant()
    {
        _tokenUse?.Dispose();
        (_tokenUse, Grant) = (null, null);
        Place?.Leave();
        foreach (var kind in Subscriber.Kinds)
        {
            foreach (var name in Subscriber.NamesOf(kind))
                server.Channels.Unsubscribe(ChannelHub.ScopeOf(ChannelScope, kind), Subscriber, name, kind == SubscriptionKind.Pattern);
        }

        Subscriber.Clear();
        Subscriber.IsReader = false;
        if (_limiter is not { } limiter)
            return;
        _limiter = null;
        limiter.RemoveConnection();
        server.Limiters.Release(limiter);
    }
}
