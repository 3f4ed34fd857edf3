using RaftKv.Engine;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Continues awaits as events of a simulation, for libraries that choose a thread of their own if there is no context.</summary>
internal sealed class EventContext(ISimulator simulator) : SynchronizationContext
{
    /// <summary>Starts asynchronous code in a context of the current simulation.</summary>
    public static Task<T> RunAsync<T>(Func<Task<T>> code)
    {
        Task<T> task = null!;
        new EventContext(Ambient.Simulator!).Send(_ => task = code(), null);
        return task;
    }

    public override void Post(SendOrPostCallback d, object? state) => simulator.Post(() => Send(d, state));

    public override void Send(SendOrPostCallback d, object? state)
    {
        var outer = Current;
        SetSynchronizationContext(this);
        try
        {
            d(state);
        }
        finally
        {
            SetSynchronizationContext(outer);
        }
    }
}
