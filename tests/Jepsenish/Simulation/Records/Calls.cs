using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Makes calls, and checks that each ends in time and fails only with a cause.</summary>
internal sealed class Calls(TicketModel model, Troubles troubles, Findings findings, RunTrace trace)
{
    /// <summary>The default timeout, and a second for the last answer.</summary>
    private static readonly TimeSpan LongestRequest = TimeSpan.FromSeconds(6);

    public int Succeeded { get; private set; }

    public int Failed { get; private set; }

    /// <summary>Returns the failure of a call; null if it has succeeded. A call with pages has a timeout for each of them.</summary>
    public async Task<Exception?> TryAsync(Instance instance, string name, Func<Answers, Task> call, bool hasPages = false)
    {
        name = $"{name} at {instance}";
        var answers = new Answers(model, findings, instance.Release, name);
        var running = Record.ExceptionAsync(() => call(answers));
        await ((Task)running).WaitAsync(hasPages ? Wait.Patience : LongestRequest, Ambient.Time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!running.IsCompleted)
            findings.Add("endless call", $"{name} runs since {SimulatedTime.Show(answers.Began)}");
        var failure = await running.WithPatience();
        trace.Add($"call: {name}, since {SimulatedTime.Show(answers.Began)}: {failure?.Message ?? "done"}");
        (Succeeded, Failed) = failure is null ? (Succeeded + 1, Failed) : (Succeeded, Failed + 1);
        if (failure is not null && !troubles.Explain(failure, answers.Began))
            findings.Add($"needless {failure.GetType().Name}", $"{name}: {(failure is RaftKvException ? failure.Message : failure)}");
        return failure;
    }

    /// <summary>Repeats a procedure until it succeeds, as an operator would. The run fails if it never does.</summary>
    public async Task RepeatAsync(Func<Instance> choose, string name, Func<Instance, Answers, Task> procedure)
    {
        for (var began = Ambient.Time.GetTimestamp(); ; await SleepAsync(100, 1_000))
        {
            var instance = choose();
            if (await TryAsync(instance, name, answers => procedure(instance, answers), hasPages: true) is not { } failure)
                return;
            if (Ambient.Time.GetElapsedTime(began) > Wait.Patience)
                throw new SimulationViolationException($"{name} never succeeds: {failure}");
        }
    }
}
