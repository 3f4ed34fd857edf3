using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;

namespace RaftKv.Testing.Machines;

/// <summary>
/// The clock of a node in a test cluster. Elections and timeouts run in real time, whatever the test does; only the wall clock is the test's.
/// </summary>
internal sealed class NodeClock(TimeProvider wall) : IClock
{
    public long Now => MonotonicClock.Current.Now;

    public ulong BootId => MonotonicClock.Current.BootId;

    public long UnixMilliseconds => wall.GetUtcNow().ToUnixTimeMilliseconds();
}
