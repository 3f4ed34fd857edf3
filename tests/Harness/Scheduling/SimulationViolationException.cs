namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>A checked property does not hold. Only the run itself may catch this exception.</summary>
internal sealed class SimulationViolationException(string message) : Exception(message);
