using System.Net;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Server.Resp;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Access;

/// <summary>The life of tokens with names and roles, and what is left of their clients.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class TokenTests : IDisposable
{
    private const string Harmful = "<img src=x>/ 'é%2F";

    private readonly RespFixture _fixture = new(requiresToken: true, schedule: static item => item.Execute());

    public void Dispose() => _fixture.Dispose();

    /// <summary>An exception of this background service would stop the host.</summary>
    [Fact]
    public async Task A_request_can_end_while_its_token_does()
    {
        var (uses, ended) = (new TokenUses(null, new AdministratorToken(null)), 0);
        var grant = new TokenGrant("report", TokenRole.ReadOnly);
        using var gone = uses.Begin(grant, static () => throw new ObjectDisposedException("request"));
        using var open = uses.Begin(grant, () => ended++);
        await uses.CheckAsync(default);
        Assert.Equal((1, 0), (ended, uses.Count));
    }

    /// <summary>After a pause of the process, a command can overtake the check that ends its connection.</summary>
    [Fact]
    public async Task A_command_needs_a_confirmed_token()
    {
        var (client, token) = (_fixture.Connect(), await _fixture.CreateTenantAsync("orders"));
        Assert.Equal("+OK\r\n", client.Do("AUTH", "orders", token));
        _fixture.Executor.SkippedTime += 28_000_000_000;
        Assert.Equal($"-CLUSTERDOWN {TokenConfirmations.Missing}\r\n", client.Do("SET", "k", "v"));
        Assert.Equal("+OK\r\n", client.Do("AUTH", "orders", token));
        Assert.Equal("$-1\r\n", client.Do("GET", "k"));
    }

    [Fact]
    public async Task A_token_is_replaced_without_a_moment_in_which_none_is_valid()
    {
        var old = await _fixture.CreateTenantAsync("orders");
        var tokens = new List<string> { old };
        foreach (var name in new[] { "first", "second" })
            tokens.Add(await CreateAsync(name, TokenRole.ReadWrite));
        Assert.All(tokens, token => Assert.Equal("+OK\r\n", _fixture.Connect().Do("AUTH", "orders", token)));
        // A token without a name gets one in the list.
        var unnamed = (await _fixture.Tenants.Parts.Tokens.ListTokensAsync(default)).Single(t => t.CreatedAt is null);
        Assert.Matches("^orders#[0-9a-f]{8}$", unnamed.Name);
        Assert.Equal(3, (await _fixture.Tenants.DescribeAsync("orders")).Tokens);
        foreach (var (name, token) in new[] { (unnamed.Name, old), ("first", tokens[1]) })
        {
            Assert.True(await _fixture.Tenants.Parts.Tokens.RemoveTokenAsync(name, default));
            Assert.False(await _fixture.Tenants.Parts.Tokens.RemoveTokenAsync(name, default));
            Assert.StartsWith("-WRONGPASS", _fixture.Connect().Do("AUTH", "orders", token), StringComparison.Ordinal);
            Assert.Equal("+OK\r\n", _fixture.Connect().Do("AUTH", "orders", tokens[2]));
        }
    }

    [Fact]
    public async Task Expired_tokens_neither_count_nor_keep_their_names()
    {
        _fixture.Executor.Time = 1_000_000;
        for (var i = 0; i < 100; i++)
            await CreateMetricsAsync($"{i}");
        await Assert.ThrowsAsync<ArgumentException>(() => CreateMetricsAsync("another"));
        _fixture.Executor.Time = 1_001_001;
        await CreateMetricsAsync("0");
        Assert.Equal("0", Assert.Single(await _fixture.Tenants.Parts.Tokens.ListTokensAsync(default)).Name);

        Task<string> CreateMetricsAsync(string name) =>
            _fixture.Tenants.Parts.Tokens.CreateTokenAsync(name, TokenRole.Metrics, null, TimeSpan.FromSeconds(1), default);
    }

    /// <summary>It reads only these hashes, and gives each of them all rights to its tenant.</summary>
    [Fact]
    public async Task The_first_released_version_finds_no_token_with_a_role()
    {
        await _fixture.Tenants.CreateAsync("orders");
        var before = await _fixture.Tenants.ReadLocalRecordAsync("orders", default);
        foreach (var role in Enum.GetValues<TokenRole>())
            await _fixture.Tenants.Parts.Tokens.CreateTokenAsync($"{role}", role, TokenRoles.NeedsTenant(role) ? "orders" : null, null, default);
        var after = await _fixture.Tenants.ReadLocalRecordAsync("orders", default);
        Assert.Equal(Encoding.UTF8.GetString(before!.Write()), Encoding.UTF8.GetString(after!.Write()));
        Assert.Null(await _fixture.Tenants.ReadLocalRecordAsync("default", default));
    }

    [Fact]
    public async Task Clients_are_disconnected_when_their_token_is_removed_or_expires()
    {
        _fixture.Executor.Time = 1_000_000;
        await _fixture.CreateTenantAsync("orders");
        var (kept, removed) = (await CreateAsync("kept", TokenRole.ReadWrite), await CreateAsync("removed", TokenRole.ReadOnly));
        var expiring = await _fixture.Tenants.Parts.Tokens.CreateTokenAsync(
            "expiring", TokenRole.ReadWrite, "orders", TimeSpan.FromSeconds(10), default);
        var clients = new[] { kept, removed, expiring, removed }.Select(token =>
        {
            var client = _fixture.Connect();
            Assert.Equal("+OK\r\n", client.Do("AUTH", "orders", token));
            client.Do("SUBSCRIBE", "news");
            return client;
        }).ToList();
        // A client that has shown another token meanwhile keeps its connection.
        Assert.Equal("+OK\r\n", Resubscribe(clients[3], kept));
        await CheckAsync();
        Assert.All(clients, client => Assert.False(client.IsClosed));
        await _fixture.Tenants.Parts.Tokens.RemoveTokenAsync("removed", default);
        await CheckAsync();
        Assert.Equal([false, true, false, false], clients.Select(c => c.IsClosed));
        _fixture.Executor.Time = 1_009_999;
        await CheckAsync();
        Assert.False(clients[2].IsClosed);
        _fixture.Executor.Time = 1_010_000;
        await CheckAsync();
        Assert.Equal([false, true, true, false], clients.Select(c => c.IsClosed));
        // Only the owner of the secret learns the reason.
        Assert.Equal("-WRONGPASS the token 'expiring' expired at 1970-01-01 00:16:50 UTC\r\n", _fixture.Connect().Do("AUTH", "orders", expiring));
        Assert.StartsWith("-WRONGPASS invalid", _fixture.Connect().Do("AUTH", "orders", removed), StringComparison.Ordinal);
        await _fixture.Tenants.RevokeTokensAsync("orders");
        await CheckAsync();
        Assert.All(clients, client => Assert.True(client.IsClosed));
        Assert.Equal(0, _fixture.Server.Context.TokenUses.Count);
    }

    [Fact]
    public async Task Rights_end_with_another_token_and_with_RESET()
    {
        await _fixture.CreateTenantAsync("orders");
        var (reader, writer) = (await CreateAsync("r", TokenRole.ReadOnly), await CreateAsync("w", TokenRole.ReadWrite));
        var client = _fixture.Connect();
        foreach (var (token, isRefused) in new[] { (writer, false), (reader, true), (writer, false), (reader, true) })
        {
            client.Do("AUTH", "orders", token);
            Assert.Equal(isRefused, client.Do("SET", "k", "v").StartsWith("-NOPERM", StringComparison.Ordinal));
            // A refused token changes nothing.
            client.Do("AUTH", "orders", "wrong");
            Assert.Equal(isRefused, client.Do("SET", "k", "v").StartsWith("-NOPERM", StringComparison.Ordinal));
        }

        // A database that was never used is empty.
        client.Do("SELECT", "3");
        Assert.StartsWith("-NOPERM", client.Do("SET", "k", "v"), StringComparison.Ordinal);
        Assert.Equal("$-1\r\n", await DoAsync(client, "GET", "k"));
        client.Do("SELECT", "4");
        Assert.Equal(":0\r\n", await DoAsync(client, "DBSIZE"));
        client.Do("SELECT", "5");
        Assert.Equal("*2\r\n$1\r\n0\r\n*0\r\n", await DoAsync(client, "SCAN", "0"));
        client.Do("SELECT", "3");
        client.Do("AUTH", "orders", writer);
        Assert.Equal("+OK\r\n", await DoAsync(client, "SET", "k", "v"));
        client.Do("AUTH", "orders", reader);
        Assert.Equal("$1\r\nv\r\n", client.Do("GET", "k"));

        client.Do("RESET");
        Assert.StartsWith("-NOAUTH", client.Do("GET", "k"), StringComparison.Ordinal);
        client.Do("AUTH", writer);
        Assert.StartsWith("-NOAUTH", client.Do("GET", "k"), StringComparison.Ordinal);
        client.Do("AUTH", "orders", writer);
        Assert.Equal("+OK\r\n", client.Do("SET", "k", "v"));
    }

    [Fact]
    public async Task Each_token_opens_its_own_tenant_and_an_administrators_opens_all()
    {
        await _fixture.CreateTenantAsync("orders");
        await _fixture.CreateTenantAsync("users");
        var token = await CreateAsync("w", TokenRole.ReadWrite);
        var (all, metrics) = (await CreateAsync("ops", TokenRole.Administrator), await CreateAsync("m", TokenRole.Metrics));
        foreach (var tenant in new[] { "default", "orders", "users" })
        {
            Assert.Equal(tenant == "orders", _fixture.Connect().Do("AUTH", tenant, token) == "+OK\r\n");
            Assert.Equal("+OK\r\n", _fixture.Connect().Do("AUTH", tenant, all));
            Assert.StartsWith("-WRONGPASS", _fixture.Connect().Do("AUTH", tenant, metrics), StringComparison.Ordinal);
        }

        Assert.Equal("+OK\r\n", _fixture.Connect().Do("AUTH", all));
        // A later tenant with the same name is another one.
        await _fixture.Tenants.DropAsync("orders");
        Assert.DoesNotContain(await _fixture.Tenants.Parts.Tokens.ListTokensAsync(default), t => t.Tenant == "orders");
        await _fixture.Tenants.CreateAsync("orders");
        Assert.StartsWith("-WRONGPASS", _fixture.Connect().Do("AUTH", "orders", token), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Names_are_unique_text()
    {
        await _fixture.Tenants.CreateAsync("orders");
        await CreateAsync(Harmful, TokenRole.ReadOnly);
        Assert.Equal($"There is a token '{Harmful}' already; nothing was changed.",
            (await Assert.ThrowsAsync<TokenExistsException>(() => CreateAsync(Harmful, TokenRole.Metrics))).Message);
        foreach (var name in new[] { "", " a", "a\n", "a\u202Eb", "orders#12345678", "..", "Admin-Token", new string('x', 65), "\uD800" })
            await Assert.ThrowsAsync<ArgumentException>(() => CreateAsync(name, TokenRole.Metrics));
        foreach (var days in new[] { 0, 36_501, 1_000_000 })
        {
            Assert.Equal("A token expires after 1 second to 36500 days.", (await Assert.ThrowsAsync<ArgumentException>(
                () => _fixture.Tenants.Parts.Tokens.CreateTokenAsync("a", TokenRole.Metrics, null, TimeSpan.FromDays(days), default))).Message);
        }

        foreach (var (role, tenant) in new[] { (TokenRole.Metrics, "orders"), (TokenRole.ReadOnly, null) })
            await Assert.ThrowsAsync<ArgumentException>(() => _fixture.Tenants.Parts.Tokens.CreateTokenAsync("a", role, tenant, null, default));
        for (var i = 1; i < 100; i++)
            await CreateAsync($"{i}", TokenRole.ReadOnly);
        Assert.Contains("Tenant orders has 100 tokens of this kind",
            (await Assert.ThrowsAsync<ArgumentException>(() => CreateAsync("100", TokenRole.ReadOnly))).Message, StringComparison.Ordinal);
        await CreateAsync("another kind", TokenRole.Metrics);
        Assert.Equal(101, (await _fixture.Tenants.Parts.Tokens.ListTokensAsync(default)).Count);
    }

    [Fact]
    public async Task Over_HTTP_the_owner_of_an_expired_token_learns_that_it_has_expired()
    {
        var (directory, lines) = (Directory.CreateTempSubdirectory("raftkv-test-").FullName, new LineLogger());
        await using var node = await HttpNode.StartAsync(
            view => view with { Administrators = new AdministratorToken(directory, NullLogger.Instance) },
            new AdministrationLog(lines, TimeProvider.System));
        Directory.Delete(directory, recursive: true);
        // 2100-01-01: the log time of the node never goes back.
        node.Executor.Time = 4_102_444_800_000;
        var report = await node.Tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, "orders", TimeSpan.FromSeconds(1), default);
        var ops = await node.Tenants.Parts.Tokens.CreateTokenAsync("ops", TokenRole.Administrator, null, TimeSpan.FromSeconds(1), default);
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/tenants/orders/keys", Bearer(report)));
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/tokens", Bearer(ops)));
        node.Executor.Time += 1_000;
        foreach (var (path, name, token) in new[] { ("/v1/tenants/orders/keys", "report", report), ("/v1/tokens", "ops", ops) })
        {
            using var refused = await node.SendAsync("GET", path, Bearer(token));
            Assert.Equal(HttpStatusCode.Unauthorized, refused.StatusCode);
            Assert.Equal($"the token '{name}' expired at 2100-01-01 00:00:01 UTC; create another one with 'raftkv token create'\n",
                await refused.Content.ReadAsStringAsync());
            using var wrong = await node.SendAsync("GET", path, Bearer(token[1..]));
            Assert.DoesNotContain("expired", await wrong.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        }

        Assert.Contains(lines.Lines, line => line.Contains("the token 'report' expired at", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Over_HTTP_tokens_are_created_used_and_removed_and_their_streams_end()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
        await using var node = await HttpNode.StartAsync(
            view => view with { Administrators = new AdministratorToken(directory, NullLogger.Instance) });
        var file = File.ReadAllText(Path.Combine(directory, AdministratorToken.FileName)).Trim();
        var ops = await node.Tenants.Parts.Tokens.CreateTokenAsync("ops", TokenRole.Administrator, null, null, default);
        Directory.Delete(directory, recursive: true);
        Assert.Equal(HttpStatusCode.Unauthorized, await node.StatusAsync("GET", "/v1/tokens", Bearer(file)));

        using var http = new HttpClient { BaseAddress = node.Address };
        http.DefaultRequestHeaders.Add("Authorization", $"Bearer {ops}");
        var request = ClusterJson.ToText(new TokenRequest(Harmful, "read-only", "orders", 60_000));
        using var created = await http.PostAsync(new Uri("/v1/tokens", UriKind.Relative), new StringContent(request));
        Assert.Equal(HttpStatusCode.Created, created.StatusCode);
        var token = ClusterJson.Deserialize<TenantToken>(await created.Content.ReadAsByteArrayAsync()).Token;
        // A time beyond the limit is refused, not shortened.
        foreach (var milliseconds in new[] { 0, 36_500L * 86_400_000 + 1, long.MaxValue })
        {
            var tooLong = ClusterJson.ToText(new TokenRequest("long", "read-only", "orders", milliseconds));
            using var answer = await http.PostAsync(new Uri("/v1/tokens", UriKind.Relative), new StringContent(tooLong));
            Assert.Equal("A token expires after 1 second to 36500 days.\n", await answer.Content.ReadAsStringAsync());
        }

        using var again = await http.PostAsync(new Uri("/v1/tokens", UriKind.Relative), new StringContent(request));
        Assert.Equal(HttpStatusCode.Conflict, again.StatusCode);
        Assert.DoesNotContain(token, await http.GetStringAsync(new Uri("/v1/tokens", UriKind.Relative)), StringComparison.Ordinal);

        using var access = await node.SendAsync("GET", "/v1/access", Bearer(token));
        var rights = ClusterJson.Deserialize<AccessDescription>(await access.Content.ReadAsByteArrayAsync());
        Assert.Equal((Harmful, "read-only", "orders", true), (rights.Name, rights.Role, rights.Tenant, rights.ExpiresAt is not null));
        using var refused = await node.SendAsync("DELETE", "/v1/tenants/orders/keys/k", Bearer(token));
        Assert.Equal(HttpStatusCode.Forbidden, refused.StatusCode);
        Assert.Equal($"the token '{Harmful}' has the role read-only, and this request needs read-write or administrator\n",
            await refused.Content.ReadAsStringAsync());

        using var cookie = await node.SendAsync("POST", "/v1/tenants/orders/cookie", Bearer(token));
        Assert.Equal(HttpStatusCode.NoContent, cookie.StatusCode);
        using var stream = await node.SendAsync("GET", "/v1/tenants/orders/watch", ("Cookie", $"raftkv-token={token}"));
        Assert.Equal(HttpStatusCode.OK, stream.StatusCode);
        await node.TokenUses.CheckAsync(default);
        var reading = stream.Content.ReadAsByteArrayAsync();
        Assert.False(reading.IsCompleted);
        Assert.Equal(HttpStatusCode.NoContent, await node.StatusAsync("DELETE", $"/v1/tokens/{Uri.EscapeDataString(Harmful)}", Bearer(ops)));
        Assert.Equal(HttpStatusCode.NotFound, await node.StatusAsync("DELETE", $"/v1/tokens/{Uri.EscapeDataString(Harmful)}", Bearer(ops)));
        await node.TokenUses.CheckAsync(default);
        await Assert.ThrowsAnyAsync<Exception>(() => reading.WaitAsync(TimeSpan.FromSeconds(30)));
        Assert.Equal(HttpStatusCode.Unauthorized, await node.StatusAsync("GET", "/v1/tenants/orders/watch", ("Cookie", $"raftkv-token={token}")));
    }

    /// <summary>Sends a command and waits for its reply: the first request for a database creates it.</summary>
    private static async Task<string> DoAsync(RespFixture.Client client, params string[] words)
    {
        var reply = client.Do(words);
        while (reply.Length == 0)
        {
            await Wait.PauseAsync();
            reply = client.Received();
        }

        return reply;
    }

    private static (string, string) Bearer(string token) => ("Authorization", $"Bearer {token}");

    private static string Resubscribe(RespFixture.Client client, string token)
    {
        client.Do("UNSUBSCRIBE");
        var reply = client.Do("AUTH", "orders", token);
        client.Do("SUBSCRIBE", "news");
        return reply;
    }

    private Task CheckAsync() => _fixture.Server.Context.TokenUses.CheckAsync(default);

    private Task<string> CreateAsync(string name, TokenRole role) =>
        _fixture.Tenants.Parts.Tokens.CreateTokenAsync(name, role, TokenRoles.NeedsTenant(role) ? "orders" : null, null, default);
}
