using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class CatalogueUpdateTests
{
    private static readonly byte[] Key = "key"u8.ToArray(), Other = "other"u8.ToArray();

    [Fact]
    public async Task An_update_is_prepared_again_and_learns_which_record_has_changed()
    {
        using var groups = new SeparateGroups(1);
        var catalogue = new Catalogue(groups, TimeSpan.FromMinutes(1));
        var conflicts = new List<(bool OnKey, bool OnOther)>();
        var (attempts, revision) = await catalogue.UpdateAsync(
            async update =>
            {
                conflicts.Add((update.FollowsConflictOn(Key), update.FollowsConflictOn(Other)));
                update.Put(Key, $"attempt {conflicts.Count}").Require(Key, 0).Require(Other, await catalogue.RevisionOfAsync(Other, default));
                if (conflicts.Count == 1)
                    await catalogue.IncrementAsync(Other, 1, default);
                return conflicts.Count;
            },
            default);
        var stored = await catalogue.ReadAsync(Key, Catalogue.Text, default);
        Assert.Equal([(false, false), (false, true)], conflicts);
        Assert.Equal((2, "attempt 2", revision), (attempts, stored!.Record, stored.Revision));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_unknown_outcome_is_retried_only_if_the_update_allows_it(bool isAllowed)
    {
        using var groups = new SeparateGroups(1);
        var catalogue = new Catalogue(new LostAnswers(groups), TimeSpan.FromMinutes(1));
        var failure = await Record.ExceptionAsync(() => catalogue.UpdateAsync(
            async update =>
            {
                if (await catalogue.RevisionOfAsync(Key, default) == 0)
                    update.Require(Key, 0).Put(Key, "value");
                if (isAllowed)
                    update.RetryIfOutcomeIsUnknown();
            },
            default));
        Assert.Equal(isAllowed ? null : typeof(OutcomeUnknownException), failure?.GetType());
    }

    private sealed class LostAnswers(IOperationExecutor groups) : RelayExecutor(groups)
    {
        protected override async Task<Operation> RelayAsync(Operation operation, long timeout)
        {
            var ended = await SendCopyAsync(operation, timeout);
            if (operation.Kind == OperationKind.Write)
                ended.Status = OperationStatus.OutcomeUnknown;
            return ended;
        }
    }
}
