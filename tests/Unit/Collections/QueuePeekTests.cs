using RaftKv.Hosting.Collections;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>What operators do with queues, in .NET. Delays and leases are so long that only the clock of the test ends them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueuePeekTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    [ApiFact]
    public async Task Messages_are_seen_as_workers_see_them_and_a_dead_letter_is_retried_or_removed_by_its_id()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var mail = cluster.Api().Tenant.Queue("mail", new QueueOptions { MaxAttempts = 1, LeaseTime = 12 * Hour });
        var dead = new List<string>();
        foreach (var value in new[] { "retried", "removed" })
        {
            await mail.EnqueueAsync(value);
            var failed = await mail.DequeueAsync();
            await failed.RetryAsync(TimeSpan.Zero, "no such user");
            dead.Add(failed.Id);
        }

        await mail.EnqueueAsync("taken");
        var taken = await mail.DequeueAsync();
        await mail.EnqueueAsync("late", new EnqueueOptions { Delay = 5 * Hour, Id = "7" });
        await mail.EnqueueAsync("ready", new EnqueueOptions { Delay = Hour });
        await cluster.Clock.AdvanceAsync(3 * Hour);

        var listed = await cluster.Api().Tenant.ListQueuesAsync().SingleAsync();
        Assert.Equal(("mail", 1, 2, 2), (listed.Name, listed.Ready, listed.NotDue, listed.Dead));
        Assert.InRange(listed.OldestWait, 1.9 * Hour, 2.5 * Hour);
        var messages = await mail.PeekAsync().ToListAsync();
        Assert.Equal(
            [("ready", QueueMessageState.Ready, 0), ("late", QueueMessageState.Delayed, 0), ("taken", QueueMessageState.InWork, 1)],
            messages.Select(m => (m.Value, m.State, m.Attempts)));
        Assert.Equal((taken.Id, "7", 5), (messages[2].Id, messages[1].EnqueueId, Math.Round((messages[1].DueAt - messages[1].EnqueuedAt) / Hour)));
        Assert.Equal(dead.Select(id => (id, (string?)"no such user")), await mail.DeadLetters.PeekAsync().Select(m => (m.Id, m.Error)).ToListAsync());

        foreach (var other in new[] { "", "-", taken.Id, dead[0][..^1] + "x", new string('-', 100) })
            Assert.False(await mail.RetryDeadLetterAsync(other));
        Assert.True(await mail.RetryDeadLetterAsync(dead[0]));
        Assert.False(await mail.RetryDeadLetterAsync(dead[0]));
        Assert.True(await mail.DeadLetters.RemoveAsync(dead[1]));
        Assert.True(await mail.RemoveAsync(messages[0].Id));
        var again = await mail.DequeueAsync();
        Assert.Equal((dead[0], "retried", 1, 0), (again.Id, again.Value, again.Attempt, await mail.DeadLetters.CountAsync()));

        Assert.True(await mail.RemoveAsync(taken.Id));
        Assert.False(await taken.CompleteAsync());
        Assert.True(await mail.RemoveAsync(messages[1].Id));
        Assert.True(await again.CompleteAsync());
        Assert.Empty(await cluster.Api().Tenant.ScanAsync("", new() { KeysOnly = true }).ToListAsync());
    }
}
