using RaftKv.Consensus.Groups;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>
/// A machine's clock as a node sees it. The reading thread can be suspended right after the read, so that the result is outdated when it is
/// used.
/// </summary>
internal sealed class TurnClock(MachineClock clock) : IClock
{
    /// <summary>Called after each read.</summary>
    public Action? Looked { get; set; }

    /// <inheritdoc/>
    public long Now
    {
        get
        {
            var now = clock.Now;
            Looked?.Invoke();
            return now;
        }
    }

    /// <inheritdoc/>
    public ulong BootId => clock.BootId;

    /// <inheritdoc/>
    public long UnixMilliseconds => clock.UnixMilliseconds;
}
