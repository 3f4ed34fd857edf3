using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The threads of a node, and how they are stopped.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ThreadedDriverTests : IDisposable
{
    private readonly ShardFixture _node = new();
    private readonly WriteAheadLog _log = WriteAheadLog.Open(new SimulatedFileSystem(), "/node/log",
        new WalOptions { SegmentSize = 65536, FirstSegmentSize = 65536 }, new WalIdentity(Guid.Empty, 1));
    private readonly WalWriter _writer;
    private readonly ThreadedDriver _driver;
    private readonly BlockingCollection<Exception> _failures = [];

    public ThreadedDriverTests() => (_writer, _driver) = (new WalWriter(_log), new ThreadedDriver(_node, 1));

    public void Dispose()
    {
        _writer.Dispose();
        _log.Dispose();
        _node.Dispose();
        _failures.Dispose();
    }

    /// <summary>A callback of a shard may stop the node, and the shard's thread cannot wait for its own end.</summary>
    [Fact]
    public async Task The_threads_can_be_stopped_from_one_of_them()
    {
        _driver.Start([_node.Shard], _writer, _failures.Add);
        var stopping = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
        _driver.Reactors[0].Post(new Work(() => stopping.SetResult(_driver.StopAsync("the test says so").AsTask())));
        await (await stopping.Task.WaitAsync(Patience));
        Assert.Empty(_failures);
    }

    /// <summary>The work may read from a store, which is closed after the stop.</summary>
    [Fact]
    public async Task A_stop_waits_for_the_work_in_the_background()
    {
        using var shardEnded = new ManualResetEventSlim();
        var isDone = false;
        var read = new Ending(shardEnded.Set) { Route = new PartitionRoute(1, 0), Kind = OperationKind.Read, Deadline = 1_000_000_000_000 };
        GetCommand.Encode(read.Command, "k"u8);
        _node.Shard.Inbox.Post(read);
        _driver.Start([_node.Shard], _writer, _failures.Add);
        _driver.RunInBackground(() =>
        {
            shardEnded.Wait();
            // Takes longer than the rest of a stop that does not wait.
            Thread.SpinWait(10_000_000);
            Volatile.Write(ref isDone, true);
        });
        await _driver.StopAsync("the test says so").AsTask().WaitAsync(Patience);
        Assert.True(Volatile.Read(ref isDone));
    }

    /// <summary>The clean-up after a failure may fail again. The process also runs the application of an embedded node.</summary>
    [Fact]
    public async Task A_second_failure_during_the_stop_of_a_shard_does_not_end_the_process()
    {
        var read = new Failing { Route = new PartitionRoute(1, 0), Kind = OperationKind.Read, Deadline = 1_000_000_000_000 };
        GetCommand.Encode(read.Command, "k"u8);
        // There is no leader, because the clock stands still, so the read waits.
        _node.Shard.Inbox.Post(read);
        _node.Shard.Inbox.Post(static () => throw new InvalidOperationException("first (injected)"));
        _driver.Start([_node.Shard], _writer, _failures.Add);
        foreach (var message in new[] { "first (injected)", "second (injected)" })
            Assert.Equal(message, _failures.TryTake(out var failure, Patience) ? failure.Message : null);
        await _driver.StopAsync("the node failed");
    }

    private sealed class Work(Action action) : IThreadPoolWorkItem
    {
        public void Execute() => action();
    }

    /// <summary>There is no leader, because the clock stands still, so the read waits until the shard stops.</summary>
    private sealed class Ending(Action ended) : Operation
    {
        protected internal override void OnCompleted() => ended();
    }

    private sealed class Failing : Operation
    {
        protected internal override void OnCompleted() => throw new InvalidOperationException("second (injected)");
    }
}
