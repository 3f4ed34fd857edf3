using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

public sealed class OwnedSessionTests : IDisposable
{
    private readonly CommandDriver _driver = new();

    public OwnedSessionTests() => _driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    public void Dispose() => _driver.Dispose();

    [Fact]
    public void Questions_for_far_numbers_do_not_displace_an_open_vote()
    {
        var session = OpenForVotes(owner: 7);
        _driver.Apply(into => PutCommand.Encode(into, "k"u8, []), session, 1, 1);
        for (var step = 1UL; step <= 4; step++)
            Ask(session, step * SessionLimits.Window / 2);
        Assert.Equal(ResultStatus.Ok, Ask(session, 1));
    }

    [Fact]
    public void The_abandoned_sessions_of_one_tenant_evict_only_its_own()
    {
        ulong[] others = [_driver.OpenSession(), OpenForVotes(owner: 8)];
        var first = OpenForVotes(owner: 7);
        for (var i = 0; i < SessionLimits.MaxSessions; i++)
            OpenForVotes(owner: 7);
        _driver.OpenSession();
        Assert.Equal(ResultStatus.UnknownSession, Ask(first, 1));
        Assert.All(others, session => Assert.Equal(ResultStatus.Ok, Ask(session, 1)));
    }

    private ulong OpenForVotes(uint owner)
    {
        _driver.Apply(into => OpenSessionCommand.EncodeOwned(into, OwnedSession.ForVotes(owner)));
        return OwnedSession.NumberOf(OwnedSession.ForVotes(owner), _driver.Index);
    }

    private ResultStatus Ask(ulong session, ulong sequence) =>
        new CommandResult(_driver.Apply(into => ResolveOutcomeCommand.Encode(into, session, sequence))).Status;
}
