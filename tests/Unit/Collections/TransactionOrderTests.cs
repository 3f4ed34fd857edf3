using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Work on a queue, mixed with writes of its keys.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TransactionOrderTests
{
    private const string Steps = "aicrdx";

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Calls_in_a_transaction_have_the_effect_of_single_calls(int partitions)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = 3);
        var tenant = await cluster.Nodes[0].Node.Tenants.CreateAsync("a", new() { Partitions = partitions });
        var random = new Random(3);
        string[] scripts = ["ra", "ar", "ri", "iri", "ada", .. Enumerable.Range(0, 60).Select(_ => random.GetString(Steps, 4))];
        for (var i = 0; i < 2 * scripts.Length; i++)
        {
            var (script, isStored) = (scripts[i / 2], i % 2 == 0);
            Assert.Equal(await RunAsync($"{{s{i}}}", script, isStored, inOne: false), await RunAsync($"{{t{i}}}", script, isStored, inOne: true));
        }

        async Task<string> RunAsync(string tag, string script, bool isStored, bool inOne)
        {
            var (queue, answers) = (tenant.Queue($"{tag}q"), new string[script.Length]);
            if (isStored)
                await queue.EnqueueAsync("old", new() { Id = "id" });
            foreach (var calls in script.Index().Chunk(inOne ? script.Length : 1))
            {
                await tenant.TransactAsync(async tx =>
                {
                    for (var other = 0; other < 2 * partitions; other++)
                        tx.Put($"{other}", "");
                    foreach (var (number, step) in calls)
                    {
                        if (step is 'a' or 'i')
                            answers[number] = $"{await queue.In(tx).EnqueueAsync($"{number}", new() { Id = step == 'i' ? "id" : null })}";
                        else if (step == 'c')
                            answers[number] = $"{await queue.In(tx).CancelAsync("id")}";
                        else if (step == 'r')
                            await tx.DeleteRangeAsync(KeyRange.Prefix(tag));
                        else if (step == 'd')
                            tx.Delete($"{tag}q:due");
                        else
                            await tenant.SortedSet($"{tag}q:due").In(tx).ClearAsync();
                    }
                });
            }

            var messages = await queue.PeekAsync().Select(message => message.Value).ToListAsync();
            return $"{script} {isStored}: {string.Join(' ', answers.Concat(messages))} {await queue.CancelAsync("id")}";
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_handler_deletes_its_own_queue_and_adds_a_last_message(int partitions)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = 3);
        var tenant = await cluster.Nodes[0].Node.Tenants.CreateAsync("a", new() { Partitions = partitions });
        var queue = tenant.Queue("q");
        await queue.EnqueueAsync("close");
        await queue.EnqueueAsync("news");
        var message = await queue.DequeueAsync();
        await tenant.TransactAsync(async tx =>
        {
            await tx.DeleteRangeAsync(KeyRange.All);
            await queue.In(tx).EnqueueAsync("closed");
            Assert.Equal(1, await tx.CountAsync(KeyRange.All));
            message.Complete(tx);
        });
        Assert.Equal("closed", (await queue.PeekAsync().SingleAsync()).Value);
        Assert.Equal(1, await tenant.CountAsync(KeyRange.All));
    }
}
