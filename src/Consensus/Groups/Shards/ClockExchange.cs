using System.Buffers.Binary;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Sends this node's wall clock, the version of its list of groups and its shortage of memory to all peers: once a second, when a peer
/// connects, and when the groups or the shortage have changed. The first shard does this for the node.
/// <see cref="FrameKind.Clock"/> describes the bytes.
/// </summary>
internal sealed class ClockExchange(int shard, ShardContext context)
{
    private const long Interval = 1_000_000_000;
    private const int ItemBytes = 20;

    private readonly bool _isFirstShard = shard == 0;
    private long _next = long.MinValue;
    private long _announcedReference = LogClock.Unknown;

    public long NextDeadline => _isFirstShard ? _next : long.MaxValue;

    public void OnPeerConnected(ulong peer)
    {
        if (_isFirstShard)
            SendReport(peer);
    }

    /// <summary>Forgets the peer's shortage: a node that is away must not stop writes.</summary>
    public void OnPeerDisconnected(ulong peer)
    {
        if (_isFirstShard)
            context.Configuration.Memory.SetPeer(peer, null);
    }

    /// <summary>Sends the new version of the groups, which are on this node's disk.</summary>
    public void OnGroupsChanged()
    {
        if (_isFirstShard)
            SendReports();
    }

    public void OnMembersChanged()
    {
        if (_isFirstShard)
            context.WallClocks.SetMembers(context.Members);
    }

    public void Tick(long now)
    {
        if (!_isFirstShard || now < _next)
            return;
        _next = now + Interval;
        context.WallClocks.UpdateOwn(now);
        SendReports();
        context.Host.OnClocksCompared();
        var change = context.WallClocks.LeadOver(_announcedReference);
        if (change is > -GroupTime.LargestIgnoredLead and < GroupTime.LargestIgnoredLead)
            return;
        _announcedReference = context.WallClocks.Reference;
        if (change is not null)
            context.Host.OnClocksSet();
    }

    /// <summary>Reads the reports in a frame; false if they are not readable.</summary>
    public bool TryReadReports(ulong peer, ReadOnlySpan<byte> items, long now)
    {
        while (!items.IsEmpty)
        {
            if (!BinaryPrimitives.TryReadUInt32LittleEndian(items, out var length) || length < ItemBytes || length > items.Length - 4)
                return false;
            context.WallClocks.OnReport(peer, BinaryPrimitives.ReadInt64LittleEndian(items[8..]), now);
            context.Host.OnGroupsRead(peer, BinaryPrimitives.ReadUInt64LittleEndian(items[16..]));
            if (context.IsConnected(peer))
                context.Configuration.Memory.SetPeer(peer, MemoryShortage.Decode(items[(4 + ItemBytes)..(4 + (int)length)]));
            items = items[(4 + (int)length)..];
        }

        return true;
    }

    public void SendReports()
    {
        foreach (var member in context.Members.Members)
        {
            if (context.IsConnected(member.Number))
                SendReport(member.Number);
        }
    }

    private void SendReport(ulong peer)
    {
        var shortage = context.Host.FeatureLevel >= MemoryShortage.Level ? context.Configuration.Memory.Budget.Shortage : null;
        context.Outbox.AddClock(peer, context.WallClocks.Own, context.Groups.Version, shortage?.Encode());
    }
}
