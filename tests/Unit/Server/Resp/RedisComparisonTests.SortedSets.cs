using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Sorted sets.</content>
public sealed partial class RedisComparisonTests
{
    [SkippableFact]
    public Task Random_commands_on_sorted_sets_have_the_replies_of_Redis() =>
        CompareAsync(seed: 3, partitions: 4, steps: 2_000, static (random, _, _) => new SortedSetDraws(random).Next());
}
