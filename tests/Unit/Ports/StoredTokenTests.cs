using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>Several tokens of several tenants, in a catalogue in memory.</summary>
public sealed class StoredTokenTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1)], virtualNodes: 16);

    private readonly MemoryExecutor _executor = new() { Time = 1_000_000 };
    private readonly TenantDirectory _tenants;

    public StoredTokenTests() => _tenants = new TenantDirectory(_executor, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2));

    private TenantTokens Tokens => _tenants.Parts.Tokens;

    public void Dispose() => _executor.Dispose();

    [Theory]
    [InlineData("default", "shop")]
    [InlineData("shop", "default")]
    public async Task A_removal_ends_one_token_and_a_revocation_all_tokens_of_one_tenant(string revoked, string other)
    {
        await _tenants.CreateAsync("shop");
        using var uses = new TokenUses(Tokens);
        var (grants, isEnded) = (new List<TokenGrant>(), new bool[9]);
        foreach (var tenant in new[] { revoked, revoked, revoked, other })
        {
            await UseAsync(await Tokens.CreateTokenAsync(tenant, default), tenant);
            await UseAsync(await Tokens.CreateTokenAsync($"t{grants.Count}", TokenRole.ReadOnly, tenant, null, default), tenant);
        }

        await UseAsync(await Tokens.CreateTokenAsync("root", TokenRole.Administrator, null, null, default), null);
        foreach (var grant in grants[2..4])
            Assert.Equal((true, false), (await Tokens.RemoveTokenAsync(grant.Name, default), await Tokens.RemoveTokenAsync(grant.Name, default)));
        Assert.False(await _tenants.Parts.NamedTokens.RemoveAsync("root", "the hash of an earlier token", default));
        await AssertLeftAsync(0, 1, 4, 5, 6, 7, 8);
        await Tokens.RevokeTokensAsync(revoked, default);
        await AssertLeftAsync(6, 7, 8);

        async Task UseAsync(string token, string? tenant)
        {
            var number = grants.Count;
            grants.Add((await Tokens.FindTokenAsync(token, tenant, isLocal: false, default))!);
            Assert.Equal(tenant != revoked, grants[number].AdmitsTo(other));
            uses.Begin(grants[number], () => isEnded[number] = true);
            uses.Begin(grants[number], static () => { });
        }

        async Task AssertLeftAsync(params int[] left)
        {
            await uses.CheckAsync(default);
            Assert.Equal(left, Enumerable.Range(0, isEnded.Length).Where(i => !isEnded[i]));
            Assert.Equal((2 * left.Length, left.Length), (uses.Count, (await Tokens.ListTokensAsync(default)).Count));
        }
    }

    [Theory]
    [InlineData(999, false)]
    [InlineData(1000, true)]
    public async Task Tokens_expire_at_their_exact_time_and_the_next_creation_removes_only_those(int milliseconds, bool hasExpired)
    {
        var token = await CreateAsync("a", TimeSpan.FromSeconds(1));
        await CreateAsync("b", TimeSpan.FromSeconds(1));
        await CreateAsync("c", TenantTokens.LongestTokenLife);
        await CreateAsync("d");
        _executor.Time += milliseconds;
        Assert.Equal(hasExpired, await Tokens.FindTokenAsync(token, null, isLocal: false, default) is null);
        Assert.Equal(hasExpired, await Tokens.FindExpiredTokenAsync(token, default) is not null);
        Assert.Equal([hasExpired, hasExpired, false, false], (await Tokens.ListTokensAsync(default)).Select(t => t.HasExpired));
        await CreateAsync("e");
        Assert.Equal(hasExpired ? "cde" : "abcde", string.Concat((await Tokens.ListTokensAsync(default)).Select(t => t.Name)));
    }

    [Fact]
    public async Task Each_owner_has_a_hundred_tokens_of_each_kind_and_a_check_reaches_all()
    {
        using var uses = new TokenUses(Tokens);
        for (var i = 0; i < 100; i++)
        {
            await Tokens.CreateTokenAsync($"t{i}", TokenRole.ReadOnly, "default", null, default);
            uses.Begin(
                (await Tokens.FindTokenAsync(await Tokens.CreateTokenAsync("default", default), "default", false, default))!, static () => { });
        }

        await Assert.ThrowsAsync<ArgumentException>(() => Tokens.CreateTokenAsync("default", default));
        await Assert.ThrowsAsync<ArgumentException>(() => Tokens.CreateTokenAsync("more", TokenRole.ReadWrite, "default", null, default));
        await CreateAsync("cluster");
        await _tenants.CreateAsync("shop");
        await Tokens.CreateTokenAsync("more", TokenRole.ReadOnly, "shop", null, default);
        await Tokens.RevokeTokensAsync("default", default);
        await uses.CheckAsync(default);
        Assert.Equal(0, uses.Count);
    }

    [Theory]
    [InlineData("read-only", "shop", 7, true)]
    [InlineData("read-only", "shop", 6, false)]
    [InlineData("read-only", "shop2", 7, false)]
    [InlineData("read-write", null, 7, false)]
    [InlineData("metrics", "shop", 7, false)]
    [InlineData("a later role", "shop", 7, false)]
    public void A_token_opens_a_tenant_only_with_its_name_its_id_and_a_role_for_keys(string role, string? tenant, uint id, bool opens)
    {
        var record = new TokenRecord("t", role, 1) { Tenant = tenant, TenantId = id };
        Assert.Equal(
            opens, TokenGrant.Find("x"u8, record.Write(), "shop", TenantRecord.CreateDefault() with { Id = 7 }, 2)?.AdmitsTo("shop") is true);
    }

    private Task<string> CreateAsync(string name, TimeSpan? life = null) => Tokens.CreateTokenAsync(name, TokenRole.Metrics, null, life, default);
}
