using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class KeySignalTests : IDisposable
{
    private readonly MemoryExecutor _executor = new(MemoryExecutorMode.Thread) { ParksWatches = true };
    private readonly Tenant _tenant;

    public KeySignalTests() => _tenant = new Tenant(_executor, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, Patience);

    public void Dispose() => _executor.Dispose();

    [Fact]
    public async Task Changes_and_wakes_between_two_waits_are_not_lost()
    {
        await using var signal = new KeySignal(_tenant.Client, [.. "k"u8], default);
        await signal.WaitAsync().WaitAsync(Patience);
        var written = await _tenant.PutAsync("k", "1");
        await signal.WaitAsync().WaitAsync(Patience);
        signal.Wake();
        await signal.WaitAsync(written.Revision).WaitAsync(Patience);
        await _tenant.DeleteAsync("k");
        await signal.WaitAsync(written.Revision).WaitAsync(Patience);
    }

    [Fact]
    public async Task A_cancelled_wait_names_the_token_of_its_caller()
    {
        using var cancel = new CancellationTokenSource();
        await using var signal = new KeySignal(_tenant.Client, [.. "k"u8], cancel.Token);
        await signal.WaitAsync().WaitAsync(Patience);
        var waiting = signal.WaitAsync().WaitAsync(Patience);
        await cancel.CancelAsync();
        Assert.Equal(cancel.Token, (await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting)).CancellationToken);
    }

    [Fact]
    public async Task The_wait_after_a_failure_starts_a_new_watch_and_ends_without_a_change()
    {
        await using var signal = new KeySignal(_tenant.Client, [.. "k"u8], default);
        await signal.WaitAsync().WaitAsync(Patience);
        _executor.Fault = static _ => (OperationStatus.Unavailable, "no leader");
        await Assert.ThrowsAsync<UnavailableException>(() => signal.WaitAsync().WaitAsync(Patience));
        _executor.Fault = null;
        await signal.WaitAsync().WaitAsync(Patience);
    }
}
