using RaftKv.Engine;
using RaftKv.Engine.Budgets;

namespace RaftKv.AspNetCore.Http;

/// <summary>Charges the waits for an HTTP client to the memory of its request, and aborts the request when its time is used up.</summary>
internal sealed class SlowClientGuard(TimeProvider clock, params MemoryAccount.Allotment[] held)
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Names the memory that the request holds from now on.</summary>
    public static void Begin(HttpContext context, params MemoryAccount.Allotment[] held) =>
        context.Features.Set(new SlowClientGuard(GuardedTime.Instance, held));

    /// <summary>Waits until a piece of the body is received, or a piece of the response is sent.</summary>
    public static Task WaitAsync(HttpContext context, Task transfer) =>
        context.Features.Get<SlowClientGuard>()?.ChargeAsync(context, transfer) ?? transfer;

    private async Task ChargeAsync(HttpContext context, Task transfer)
    {
        while (!transfer.IsCompleted)
        {
            var began = clock.GetTimestamp();
            await transfer.WaitAsync(CheckInterval, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // A much longer time is a pause of this process.
            var waited = TimeSpan.FromTicks(Math.Min(clock.GetElapsedTime(began).Ticks, 2 * CheckInterval.Ticks));
            if (!Array.TrueForAll(held, memory => memory.TryCharge(waited)))
                context.Abort();
        }

        await transfer;
    }
}
