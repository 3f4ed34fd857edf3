using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>A workload: the operations of clients, and the check of their results.</summary>
internal interface IWorkload
{
    /// <summary>Runs one operation of a client and records it.</summary>
    Task StepAsync(Client client);

    /// <summary>Reads all data once more after the end of all faults.</summary>
    Task FinishAsync(Client client);

    /// <summary>Checks the results.</summary>
    /// <exception cref="SimulationViolationException">The results are not possible.</exception>
    void Check();
}
