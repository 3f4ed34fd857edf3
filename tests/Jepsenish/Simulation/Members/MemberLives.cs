using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>Judges how the processes of members begin and end.</summary>
internal sealed class MemberLives(Fleet fleet, Scheduler scheduler, Findings findings)
{
    // For each name, the member that has run last if it was a voter, and the end of its process.
    private readonly Dictionary<string, (ulong Number, long At)> _voters = [];

    public void OnStarted(Computer computer)
    {
        if (!fleet.IsInCluster(computer) || computer.Node is not { Options.Join: null, Running.Open.Directory.IsNew: true })
            return;
        if (_voters.TryGetValue(computer.Name, out var voter) && voter.Number != computer.Identity!.Number
            && scheduler.Now - voter.At < Fleet.ReplacementWait.TotalNanoseconds)
            findings.Add("hasty replacement", $"{computer.Label} has replaced a voter that ran until {SimulatedTime.Show(voter.At)}");
    }

    public void OnEnding(Computer computer)
    {
        var node = computer.Node!;
        if (node.Running.Open.Own.Current is not { IsFinal: true } own || !fleet.IsMember(own) || node.Runtime.Shutdown.IsRemoved)
            return;
        if (node.Failure.IsCompleted && !computer.IsHidden)
            findings.Add("needless exit", $"{computer.Label} is a member with its directory in place: {computer.LastExit}");
        if (Fleet.Votes(computer))
            _voters[computer.Name] = (own.Number, scheduler.Now);
    }
}
