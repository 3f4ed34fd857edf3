using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>Makes one call of the .NET API at a time. Asks for unknown outcomes through <paramref name="witness"/>, another client.</summary>
internal sealed class Caller(Tenant tenant, Tenant witness, CallLog calls, string workload)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    /// <summary>Logical process in the history.</summary>
    public required long Process { get; init; }

    public required Random Random { get; init; }

    /// <summary>Returns false if the read has failed.</summary>
    public async Task<bool> TryReadAsync(Func<Tenant, Task> read)
    {
        var begin = RealTime.Now;
        var isRead = await TryAsync(() => read(tenant));
        calls.Add(workload, isRead ? CallEnd.Answered : CallEnd.Failed, begin);
        return isRead;
    }

    /// <summary>Like <see cref="WriteIfAsync"/>, for a write without a condition.</summary>
    public Task<EventType> WriteAsync(Func<Tenant, Task> write) => WriteIfAsync(async target =>
    {
        await write(target);
        return true;
    });

    /// <summary>Runs a write that returns whether its condition held. Returns Ok if it took effect, and Fail if it never will.</summary>
    /// <exception cref="InvalidOperationException">The outcome cannot be found out.</exception>
    public async Task<EventType> WriteIfAsync(Func<Tenant, Task<bool>> write)
    {
        var (begin, tookEffect) = (RealTime.Now, false);
        try
        {
            tookEffect = await write(tenant);
            calls.Add(workload, CallEnd.Answered, begin);
        }
        catch (Exception e) when (e is UnavailableException or TransactionConflictException)
        {
            calls.Add(workload, CallEnd.Failed, begin);
        }
        catch (OutcomeUnknownException e)
        {
            Outcome outcome = default;
            await RealTime.Until(() => TryAsync(async () => outcome = await witness.GetOutcomeAsync(e.Request)), Patience);
            if (outcome.Kind == OutcomeKind.Unknown)
                throw new InvalidOperationException($"the outcome of {e.Request} stays unknown", e);
            tookEffect = outcome.TookEffect;
            calls.Add(workload, tookEffect ? CallEnd.ResolvedWithEffect : CallEnd.ResolvedWithoutEffect, begin);
        }

        return tookEffect ? EventType.Ok : EventType.Fail;
    }

    private static async Task<bool> TryAsync(Func<Task> call)
    {
        try
        {
            await call();
            return true;
        }
        catch (Exception e) when (e is UnavailableException or TransactionConflictException or OutcomeUnknownException)
        {
            return false;
        }
    }
}
