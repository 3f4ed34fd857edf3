using System.Runtime.CompilerServices;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

[Trait(Tier.Name, Tier.Gate)]
public class ChangeFeedTests
{
    /// <summary>A request disposes its feed after a gap in the history, and again if its client leaves before the next feed begins.</summary>
    [Fact]
    public async Task A_feed_can_be_disposed_twice()
    {
        var feed = new ChangeFeed(_ => AsyncEnumerable.Empty<ChangeBatch>(), CancellationToken.None);
        await feed.DisposeAsync();
        Assert.Null(await Record.ExceptionAsync(async () => await feed.DisposeAsync()));
    }

    [Fact]
    public async Task A_feed_can_be_disposed_during_a_read()
    {
        var isDisposed = false;
        var feed = new ChangeFeed(cancellation => new GuardedEnumerable<ChangeBatch>(WatchAsync(cancellation)), CancellationToken.None);
        Assert.True(await feed.MoveNextAsync());
        var next = feed.MoveNextAsync();
        Assert.False(next.IsCompleted);
        await feed.DisposeAsync();
        Assert.True(next.IsCanceled);
        Assert.True(isDisposed);

        async IAsyncEnumerable<ChangeBatch> WatchAsync([EnumeratorCancellation] CancellationToken cancellation)
        {
            try
            {
                yield return new ChangeBatch([], new KeyLayout(0, []), []);
                await new TaskCompletionSource().Task.WaitAsync(cancellation);
            }
            finally
            {
                isDisposed = true;
            }
        }
    }
}
