using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Another program has files of a whole node open, with the consequences that this has on Windows.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ForeignReaderTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-").FullName;
    private readonly InterposedFileSystem _files = new(new PhysicalFileSystem());

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task A_node_keeps_running_and_its_next_start_waits_for_the_reader()
    {
        await using (var node = await StartAsync())
        {
            var clocksRefused = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            var held = Directory.GetFiles(_directory, "manifest-*", SearchOption.AllDirectories).ToHashSet();
            _files.IsInUse = path =>
            {
                if (!Path.GetFileName(path).StartsWith("clocks", StringComparison.Ordinal))
                    return held.Contains(path);
                clocksRefused.TrySetResult();
                return true;
            };
            await clocksRefused.Task.WaitAsync(Patience);
            for (var i = 0; i < 4; i++)
            {
                await node.DefaultTenant.IncrementAsync("visits");
                Assert.True(await node.Runtime.CheckpointAsync(Patience));
            }

            await node.StopAsync();
            Assert.False(node.Failure.IsCompleted);
        }

        var refusals = 10;
        _files.IsInUse = path => path.EndsWith(".seg", StringComparison.Ordinal) && Interlocked.Decrement(ref refusals) >= 0;
        await using var again = await StartAsync();
        Assert.Equal(5, await again.DefaultTenant.IncrementAsync("visits"));
    }

    private async Task<RaftKvNode> StartAsync()
    {
        var options = new RaftKvOptions { DataDirectory = _directory, Shards = 1, LogSegmentBytes = 1 << 20, RequestTimeout = Patience };
        var node = new RaftKvNode(options, files: _files);
        await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await node.DefaultTenant.PutAsync("started", "yes");
        return node;
    }
}
