using System.Threading.Channels;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// An application with one client, which keeps one lock, one watch and one pool of workers, and works in rounds without a pause. It repeats
/// no call, and fails at the first exception or wrong result. It uses only the API of 0.4, so it runs with the assemblies of that release too.
/// </summary>
internal sealed class WorkingClient(Tenant tenant, HeldLock held, CancellationToken end)
{
    private const string Name = "working", Counter = "{count}:value", LockName = "{count}:lock";
    private const int WritesPerRound = 8, Accounts = 8;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    private readonly Channel<string?> _changes = Channel.CreateUnbounded<string?>(), _jobs = Channel.CreateUnbounded<string?>();
    private volatile int _rounds;
    private volatile bool _isLastRound;

    /// <summary>Works until <paramref name="course"/> returns. Its argument waits until the client has begun and finished another round.</summary>
    public static async Task RunAsync(string addresses, Func<Func<Task>, Task> course)
    {
        using var client = ClientPorts.Connect(addresses);
        var tenant = await client.Tenants.CreateAsync(Name, new() { Partitions = 4 });
        Assert.True((await client.Tenants.DescribeAsync(Name)).Groups.Distinct().Count() > 1, "no transaction would need votes");
        await using var held = await tenant.LockAsync(LockName, new LockOptions { TimeToLive = TimeSpan.FromSeconds(15) });
        using var end = new CancellationTokenSource();
        await using var watch = tenant.WatchAsync(Counter, new() { IsKey = true }, end.Token).GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());
        var work = new WorkingClient(tenant, held, end.Token);
        Task[] loops = [work.RunRoundsAsync(), work.FollowAsync(watch), client.Tenants.ProcessAsync("jobs", work.HandleAsync, null, end.Token)];
        try
        {
            await course(() => work.AwaitRoundAsync(Task.WhenAny(loops).Unwrap()));
            work._isLastRound = true;
            await await Task.WhenAny(loops).WaitAsync(Patience);
        }
        finally
        {
            await end.CancelAsync();
            await Task.WhenAll(loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Assert.Equal($"{work._rounds * WritesPerRound}", (await tenant.GetAsync(Counter))?.Text);
        Assert.Equal(0, await tenant.Queue("jobs").CountAsync());
        Assert.Null(await tenant.TryLockAsync(LockName, new LockOptions { Owner = "another" }));
        Assert.False(held.Lost.IsCancellationRequested, "the lock was lost");
        Assert.Contains(await client.Tenants.ListAsync().ToListAsync(), t => t.Name == Name);
    }

    private async Task AwaitRoundAsync(Task failure)
    {
        var wanted = _rounds + 2;
        await RealTime.Until(() => Task.FromResult(_rounds >= wanted || failure.IsCompleted), Patience);
        if (failure.IsCompleted)
            await failure;
        Assert.True(_rounds >= wanted, $"round {_rounds + 1} does not end");
    }

    private async Task RunRoundsAsync()
    {
        for (var round = 1; !_isLastRound; round++)
        {
            await Task.WhenAll(CountAsync(round), TransactAsync(round), PassMessagesAsync($"{round}"));
            _rounds = round;
        }
    }

    /// <summary>Fenced writes take effect once and in order, and the watch reports each one.</summary>
    private async Task CountAsync(int round)
    {
        var expected = Enumerable.Range(((round - 1) * WritesPerRound) + 1, WritesPerRound).Select(n => (long)n).ToArray();
        Assert.Equal(expected, await Task.WhenAll(expected.Select(_ => tenant.IncrementAsync(Counter, 1, new() { Lock = held }, end).AsTask())));
        foreach (var value in expected)
            Assert.Equal($"{value}", await _changes.Reader.ReadAsync(end));
    }

    private async Task TransactAsync(int round)
    {
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < Accounts; i++)
            batch.Increment($"account-{i}");
        var result = await tenant.TransactAsync(batch, cancellationToken: end);
        Assert.Equal(Enumerable.Repeat((long)round, Accounts), result.Items.Select(item => item.Number));
    }

    private async Task PassMessagesAsync(string value)
    {
        await tenant.Queue("mail").EnqueueAsync(value, default, end);
        await using var message = await tenant.Queue("mail").DequeueAsync(end);
        Assert.Equal(value, message.Value);
        Assert.True(await message.CompleteAsync(end));
        await tenant.Queue("jobs").EnqueueAsync(value, default, end);
        Assert.Equal(value, await _jobs.Reader.ReadAsync(end));
    }

    /// <summary>Counts a job in the transaction that completes it.</summary>
    private async Task HandleAsync(QueueMessage<string> job, CurrentTenant current, CancellationToken stop) =>
        _jobs.Writer.TryWrite(await current.Tenant.TransactAsync(async transaction =>
        {
            var done = $"{int.Parse((await transaction.GetAsync("done"))?.Text ?? "0") + 1}";
            transaction.Put("done", done);
            job.Complete(transaction);
            return done;
        }, default, stop));

    private async Task FollowAsync(IAsyncEnumerator<ChangeBatch> watch)
    {
        while (await watch.MoveNextAsync())
        {
            foreach (var change in watch.Current.Changes)
                _changes.Writer.TryWrite(change.Entry?.Text);
        }
    }
}
