using System.Net;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Unit.Server.Resp;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

public sealed class SignInTests
{
    private const string Chosen = "my-own-password-1", Generated = "5f0c9e1b7a3d48c2b6e0917d4a8f3c21";

    private readonly LoginLimiter _limiter = new(new RespFixture.UnhurriedClock());
    private readonly AdministratorToken _configured = new(null);

    public SignInTests() => _configured.Configure(Chosen, Generated);

    [Fact]
    public void Guesses_count_even_if_the_catalogue_never_answers()
    {
        UseUpLimit();
        Assert.True(Begin(Chosen) is { IsRefused: true, Grant: null });
    }

    [Fact]
    public void The_limit_keeps_out_no_generated_token()
    {
        UseUpLimit();
        Assert.True(Begin(Generated) is { IsLimited: false, Grant: not null });
        var stored = Begin(GeneratedToken.Create());
        Assert.False(stored.IsRefused);
        stored.Complete(new TokenGrant("report", TokenRole.Metrics));
        Assert.False(stored.IsLimited);
    }

    [Fact]
    public void Clients_that_repeat_several_wrong_tokens_lock_nobody_out()
    {
        for (var i = 0; i < 100; i++)
            Begin($"revoked-{i % 5}").Complete(null);
        Assert.NotNull(Begin(Chosen).Grant);
    }

    [Fact]
    public void A_token_is_named_by_its_position_and_stays_valid_in_another_one()
    {
        var second = Begin(Generated).Grant!;
        Assert.Equal(("admin-token", "admin-token#2"), (Begin(Chosen).Grant!.Name, second.Name));
        _configured.Configure(Generated);
        Assert.True(_configured.IsValid(second));
    }

    private SignIn Begin(string token) => new(_limiter, _configured, IPAddress.Loopback, Encoding.UTF8.GetBytes(token));

    private void UseUpLimit()
    {
        for (var i = 0; i < LoginLimiter.Burst; i++)
            Assert.False(Begin($"guess-{i}").IsLimited);
    }
}
