using RaftKv.Hosting.Collections;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The order in which tenants get the workers of a pool.</summary>
public sealed class WorkerSlotsTests
{
    [Fact]
    public async Task A_free_slot_goes_to_a_taken_message_then_to_the_tenant_with_the_fewest_then_to_the_oldest_wait()
    {
        var slots = new WorkerSlots(3);
        Assert.Equal(3, await slots.AcquireAsync("busy", 5));
        Task[] waits = [slots.AcquireAsync("busy", 5), slots.AcquireAsync("a", 5), slots.AcquireAsync("b", 5), slots.AcquireAsync("c", 1, true)];
        Assert.DoesNotContain(waits, wait => wait.IsCompleted);
        Assert.Equal([false, false, false, true], Release("busy"));
        Assert.Equal([false, true, false, true], Release("busy"));
        Assert.Equal([true, true, false, true], Release("busy"));
        Assert.Equal([true, true, true, true], Release("c"));

        List<bool> Release(string tenant)
        {
            slots.Release(tenant);
            return [.. waits.Select(wait => wait.IsCompleted)];
        }
    }
}
