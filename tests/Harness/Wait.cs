using System.Runtime.CompilerServices;
using RaftKv.Engine;

namespace RaftKv.Tests.Harness;

/// <summary>Waits for a state that has no event to await, in real or in simulated time. It pauses between two checks.</summary>
public static class Wait
{
    /// <summary>The deadline of everything whose time is not the subject of a test. It only ends a hang.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(2);

    /// <summary>Repeats a request until a condition holds.</summary>
    /// <exception cref="TimeoutException">It never does. The message has the condition's text.</exception>
    public static async Task UntilAsync(Func<Task<bool>> condition, [CallerArgumentExpression(nameof(condition))] string text = "")
    {
        for (var began = Ambient.Time.GetTimestamp(); !await condition(); await PauseAsync())
        {
            if (Ambient.Time.GetElapsedTime(began) > Patience)
                throw Never(text);
        }
    }

    /// <inheritdoc cref="UntilAsync(Func{Task{bool}}, string)"/>
    public static Task UntilAsync(Func<bool> condition, [CallerArgumentExpression(nameof(condition))] string text = "") =>
        UntilAsync(() => Task.FromResult(condition()), text);

    /// <summary>Blocks the thread until a condition holds, for a test that has to stay on it.</summary>
    /// <exception cref="TimeoutException">It never does. The message has the condition's text.</exception>
    public static void Until(Func<bool> condition, [CallerArgumentExpression(nameof(condition))] string text = "")
    {
        if (!Ambient.WaitUntil(condition, Patience))
            throw Never(text);
    }

    /// <summary>Returns a task that fails if the given one outlasts <see cref="Patience"/>, also in simulated time.</summary>
    public static Task WithPatience(this Task task) => task.WaitAsync(Patience, Ambient.Time);

    /// <inheritdoc cref="WithPatience(Task)"/>
    public static Task<T> WithPatience<T>(this Task<T> task) => task.WaitAsync(Patience, Ambient.Time);

    /// <summary>Pauses a loop that does more than check a condition.</summary>
    public static Task PauseAsync() => Task.Delay(Pause, Ambient.Time);

    /// <summary>Lets simulated time pass.</summary>
    public static Task SimulatedAsync(TimeSpan time, CancellationToken cancellationToken) =>
        Task.Delay(time, Ambient.Simulator?.Time ?? throw new InvalidOperationException("the test runs in real time"), cancellationToken);

    private static TimeoutException Never(string text) => new($"never true: {text}");
}
