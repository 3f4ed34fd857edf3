using System.Text;
using RaftKv.Engine.State;
using RaftKv.Hosting.Indexes;
using Xunit;
using static RaftKv.Engine.State.LibraryKeys;

namespace RaftKv.Tests.Unit.State;

public class LibraryKeysTests
{
    private static readonly KeyRule OfApplication = new(IsExported: true, IsRestored: true, IsData: true);

    [Theory]
    [InlineData("~indexes/mine", "text")]
    [InlineData("~indexes/mine", """{"version":1}""")]
    [InlineData("~index/mine", "text")]
    [InlineData("~import/mine", "all done")]
    [InlineData("data-protection:consent", "yes")]
    [InlineData("data-protection:consent", "<consent />")]
    [InlineData("data-protection:consent", "<keyword />")]
    public void A_key_without_the_form_of_the_library_is_the_applications(string key, string value) =>
        Assert.Equal(OfApplication, RuleOf(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value)));

    [Fact]
    public void The_keys_of_sets_are_no_data_and_only_an_anchor_is_not_restored()
    {
        var keys = new RecordKeys("p/");
        var (subscription, record) = (keys.SubscriptionOf("a"), keys.RecordKey("a"));
        var own = new KeyRule(IsExported: false, IsRestored: true, IsData: false);
        Assert.Equal(own, RuleOf(keys.Definitions, StoredIndexes.Read([], null).ToBytes()));
        Assert.All([keys.HeadOf(1), keys.RewriteOf(1), subscription.State, subscription.MarkOf(record), subscription.TimerOf(record, 0)],
            key => Assert.Equal(own, RuleOf(key, [])));
        Assert.Equal(own with { IsRestored = false }, RuleOf(subscription.Anchor, []));
    }
}
