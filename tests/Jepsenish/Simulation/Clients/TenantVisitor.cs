using System.Globalization;
using System.Text.RegularExpressions;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Network;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Checks what a client sees on a connection that changes between tenants. Replies, errors and messages contain marks of the current
/// tenant's current life only. Messages belong to subscriptions in this tenant. No transaction succeeds after a WATCH in another tenant.
/// A token is valid from its acknowledgement until its revocation is requested, and invalid after the revocation was acknowledged. A second
/// token of the same tenant changes nothing, valid or not.
/// </summary>
internal sealed partial class TenantVisitor
{
    private readonly Client _client;
    private readonly TenantOffice _office;
    private RespLink? _connection;
    private bool _isSubscribed;
    private bool _hasWatched;

    // Set if watched keys were lost in a tenant that the client has left.
    private bool _hasLostWatched;

    public TenantVisitor(Client client, TenantOffice office)
    {
        (_client, _office) = (client, office);
        client.OnMessage = Hear;
    }

    /// <summary>Tenant whose keys the client sees; null for the default tenant or none.</summary>
    public TenantLife? Life { get; private set; }

    /// <summary>True between MULTI and EXEC.</summary>
    public bool IsInTransaction { get; private set; }

    /// <summary>Sends a request and checks the marks in the reply. Returns null without a reply.</summary>
    public async Task<RespReply?> AskAsync(params string[] words)
    {
        var reply = await _client.AskAsync(words);
        if (reply is not null)
            Check(reply);
        return reply;
    }

    /// <summary>Resets the connection.</summary>
    public async Task<bool> ResetAsync()
    {
        if (await _client.AskAsync("RESET") is null)
            return false;
        BeginAnew();
        return await AskAsync("GET", "k0") is not null;
    }

    /// <summary>Authenticates with a token. Returns true if the connection is then admitted to a tenant, null without a reply.</summary>
    public async Task<bool?> AuthenticateAsync(TenantToken token, string name)
    {
        if (_connection != _client.Connection)
            BeginAnew();
        var history = _client.Cluster.History;
        var began = history.Position();
        string[] command = _client.Random.Chance(500) ? ["HELLO", "3", "AUTH", name, token.Text] : ["AUTH", name, token.Text];
        if (await _client.AskAsync(command) is not { } reply)
            return null;
        var isAdmitted = !reply.IsError;
        if (isAdmitted ? token.Life != Life : name != Life?.Name)
            Enter(isAdmitted ? token.Life : null);
        history.Count("admitted", isAdmitted ? EventType.Ok : reply.ErrorCode == "WRONGPASS" ? EventType.Fail : EventType.Info);
        if (isAdmitted && (token.RevokedAt < began || name != token.Life.Name))
        {
            var why = name == token.Life.Name ? "was revoked before" : "is another tenant's";
            throw new SimulationViolationException($"{_client.Name} was admitted to {name} by {token}, which {why}");
        }


        if (reply.ErrorCode == "WRONGPASS" && name == token.Life.Name && token.AddedAt < began && token.RevokingAt == long.MaxValue)
            throw new SimulationViolationException($"{_client.Name} was refused with {token}, which nobody has revoked");
        return Life is not null;
    }

    /// <summary>Checks that no key can be read after a refusal, not even in the default tenant.</summary>
    public async Task<bool> TryWithoutAdmissionAsync()
    {
        if (await AskAsync("GET", "k0") is not { } reply)
            return false;
        if (!reply.IsError)
            throw new SimulationViolationException($"{_client.Name} read a key after it had been refused");
        return true;
    }

    /// <summary>Subscribes to a channel or a pattern.</summary>
    public async Task<bool> SubscribeAsync(string command, string name)
    {
        // In RESP2 a subscribed connection accepts almost no commands.
        if (await AskAsync("HELLO", "3") is not { IsError: false })
            return false;
        // Messages can arrive together with the reply.
        _isSubscribed = true;
        return await AskAsync(command, name) is not null;
    }

    /// <summary>Watches a key.</summary>
    public async Task<bool> WatchAsync(string key)
    {
        _hasWatched = true;
        return await AskAsync("WATCH", key) is not null;
    }

    /// <summary>Starts a transaction.</summary>
    public async Task<bool> BeginAsync()
    {
        IsInTransaction = true;
        return await AskAsync("MULTI") is not null;
    }

    /// <summary>Checks that AUTH is refused inside a transaction, which stays in its tenant.</summary>
    public async Task<bool> TryToLeaveTransactionAsync(TenantToken token)
    {
        if (await AskAsync("AUTH", token.Life.Name, token.Text) is not { } reply)
            return false;
        if (!reply.IsError)
            throw new SimulationViolationException($"{_client.Name} was admitted to {token.Life} in the middle of a transaction in {Life}");
        return true;
    }

    /// <summary>Ends the transaction.</summary>
    public async Task<bool> ExecuteAsync()
    {
        if (await AskAsync("EXEC") is not { } reply)
            return false;
        if (reply.IsNil && !_hasWatched)
            throw new SimulationViolationException($"{_client.Name} has watched nothing, and its EXEC in {Life} failed like one behind WATCH");
        if (!reply.IsNil && !reply.IsError && _hasLostWatched)
            throw new SimulationViolationException($"{_client.Name} has watched a key of another tenant, and its EXEC in {Life} took effect");
        IsInTransaction = _hasWatched = _hasLostWatched = false;
        return true;
    }

    /// <summary>Acquires a lock briefly. Fencing tokens of a later life of a tenant must exceed those of all earlier ones.</summary>
    public async Task<bool> AcquireAsync(string name, string owner)
    {
        var life = Life!;
        if (await AskAsync("LOCK.ACQUIRE", name, owner, "5") is not { } reply)
            return false;
        if (reply.IsError || reply.IsNil)
            return true;
        var token = long.Parse(reply.Text!, CultureInfo.InvariantCulture);
        (life.LeastToken, life.GreatestToken) = (Math.Min(life.LeastToken, token), Math.Max(life.GreatestToken, token));
        foreach (var other in _office.Lives.Where(l => l.Name == life.Name && l != life))
        {
            var (isEarlier, known) = other.Number < life.Number ? (true, other.GreatestToken) : (false, other.LeastToken);
            if (isEarlier ? known >= token : known <= token)
                throw new SimulationViolationException($"a lock of {life} has fencing token {token}, and one of {other} had {known}");
        }

        return true;
    }

    private void BeginAnew() =>
        (Life, _connection, _isSubscribed, _hasWatched, _hasLostWatched, IsInTransaction) = (null, _client.Connection, false, false, false, false);

    private void Enter(TenantLife? life) => (Life, _isSubscribed, _hasLostWatched, IsInTransaction) = (life, false, _hasWatched, false);

    private void Hear(RespReply message)
    {
        if (!_isSubscribed || _connection != _client.Connection)
            throw new SimulationViolationException($"{_client.Name} has subscribed to nothing in {Life}, and was sent a message");
        Check(message);
        _client.Cluster.History.Count("message", EventType.Ok);
    }

    private void Check(RespReply reply)
    {
        foreach (Match mark in Marks().Matches(reply.Text ?? ""))
        {
            if (mark.Value != Life?.Mark)
                throw new SimulationViolationException($"{_client.Name} is in {Life?.ToString() ?? "none"}, and saw {mark.Value} in '{reply.Text}'");
        }

        foreach (var item in reply.Items ?? [])
            Check(item);
    }

    [GeneratedRegex("<[a-z]+[0-9]+>")]
    private static partial Regex Marks();
}
