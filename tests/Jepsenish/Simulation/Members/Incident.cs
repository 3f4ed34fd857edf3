namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>A step of a <see cref="MembersRun"/>. <see cref="Incidents"/> carries it out.</summary>
internal enum Incident
{
    Restart,
    LateMount,
    LateMountsInTurn,
    MissingMount,
    PowerCut,
    EmptiedDisk,
    Twin,
    LongAbsence,
    TightDisks,
    FullDisks,
}
