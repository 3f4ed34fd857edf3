using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>A machine with a disk for its node's data, the directory beneath that disk's mount, and a supervisor of the node.</summary>
internal sealed class Computer
{
    /// <summary>A store sizes its reserve by its disk. With a small one, a few MiB of data fill the disk, and free it again.</summary>
    private const long DiskBytes = 40 << 20;

    private readonly Simulator _simulator;
    private readonly RunTrace _trace;
    private readonly Findings _findings;
    private readonly MountPoint _path;
    private TaskCompletionSource<bool> _switchedOff = new();
    private Task _supervisor = Task.CompletedTask;

    public Computer(Simulator simulator, RunTrace trace, Findings findings, string label, RaftKvOptions options)
    {
        (_simulator, _trace, _findings, Label, Options) = (simulator, trace, findings, label, options);
        (Disk, Beneath) = (CreateDisk(), CreateDisk());
        _path = new MountPoint(Disk);
    }

    /// <summary>Name in the trace. Two machines can have one node name.</summary>
    public string Label { get; }

    /// <summary>The settings of the next start.</summary>
    public RaftKvOptions Options { get; }

    public string Name => Options.NodeName;

    public string Address => Options.Members.Single(member => member.Name == Name).Address;

    public bool IsLoneFounder => Options is { Join: null, Members.Count: 1 };

    public SizedDisk Disk { get; private set; }

    /// <summary>The files that the data directory shows without its mount. They stay there for the next time.</summary>
    public SizedDisk Beneath { get; private set; }

    public bool IsMounted => _path.Mounted == Disk;

    /// <summary>True if a mount hides the directory that the node has locked.</summary>
    public bool IsHidden => _path.Locked is { } locked && locked != _path.Mounted;

    /// <summary>Time of the latest mount under a running supervisor.</summary>
    public long MountedAt { get; private set; }

    public bool IsOn => !_supervisor.IsCompleted;

    /// <summary>The node of the present process, which may still be starting; null if there is none.</summary>
    public RaftKvNode? Node { get; private set; }

    /// <summary>Time at which the present process began.</summary>
    public long StartedAt { get; private set; }

    /// <summary>The final identity of the present process; null if it has none, or has failed.</summary>
    public NodeIdentity? Identity =>
        Node is { Lifecycle.HasStarted: true, Failure.IsCompleted: false, Running.Open.Own.Current: { IsFinal: true } own } ? own : null;

    /// <summary>The reason for the latest exit.</summary>
    public string? LastExit { get; private set; }

    /// <summary>Called when a start has returned.</summary>
    public Action<Computer>? Started { get; init; }

    /// <summary>Called before a process that has started is stopped or killed, or after it has failed.</summary>
    public Action<Computer>? Ending { get; init; }

    public NodeIdentity? Identify(SizedDisk disk) => DataDirectory.Identify(disk, Options.DataDirectory);

    public void SwitchOn(bool mounts = true)
    {
        _trace.Add($"fault: {Label} starts{(mounts ? "" : " without its disk")}");
        _path.Mounted = mounts ? Disk : Beneath;
        _switchedOff = new();
        _supervisor = SuperviseAsync(_switchedOff.Task);
        _ = FailRunAsync(_supervisor);
    }

    public Task SwitchOffAsync(bool kills)
    {
        if (IsOn)
            _trace.Add($"fault: {Label} is {(kills ? "killed" : "stopped")}");
        _switchedOff.TrySetResult(kills);
        return _supervisor;
    }

    public void Mount()
    {
        _trace.Add($"fault: the disk of {Label} is mounted");
        (_path.Mounted, MountedAt) = (Disk, _simulator.Scheduler.Now);
    }

    /// <summary>Gives a machine that is off an empty disk.</summary>
    public void EmptyDisk() => Disk = CreateDisk();

    /// <summary>Deletes the files beneath the mount.</summary>
    public void EmptyBeneath() => Beneath = CreateDisk();

    /// <summary>Replaces the content of the disk by the files beneath the mount, while the machine is off.</summary>
    public void MoveBeneathToDisk() => (Disk, Beneath) = (Beneath, CreateDisk());

    private SizedDisk CreateDisk()
    {
        var disk = new SizedDisk { Size = DiskBytes };
        disk.BeforeChange = path =>
        {
            if (_path.Locked is { } locked && locked != disk)
                _findings.Add("foreign write", $"{Label} has locked one directory, and changes {path} in another");
        };
        return disk;
    }

    private async Task FailRunAsync(Task supervisor)
    {
        await supervisor.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _simulator.Post(supervisor.GetAwaiter().GetResult);
    }

    private async Task SuperviseAsync(Task<bool> switchedOff)
    {
        while (!switchedOff.IsCompleted)
        {
            var process = new SimulatedNode(_simulator, Options, _trace.LoggersOf(Label)) { Files = _path, MayFail = true };
            var start = process.StartAsync();
            (Node, StartedAt) = (process.Node, _simulator.Scheduler.Now);
            var exit = AwaitExitAsync(start, Node);
            if (await Task.WhenAny(exit, switchedOff) == exit)
                _trace.Add($"supervisor: {Label} has exited: {LastExit = await exit}");
            if (Node.Lifecycle.HasStarted)
                Ending?.Invoke(this);
            Node = null;
            await (switchedOff.IsCompleted && await switchedOff ? process.KillAsync() : process.Node.StopAsync());
            await Task.WhenAny(switchedOff, Pacing.SleepAsync(100, 2_000));
        }
    }

    private async Task<string> AwaitExitAsync(Task start, RaftKvNode node)
    {
        try
        {
            await await Task.WhenAny(start, node.Failure);
            if (Node == node && Identity is not null)
                Started?.Invoke(this);
            return await node.Failure;
        }
        catch (RaftKvStartException e)
        {
            return e.Message;
        }
    }
}
