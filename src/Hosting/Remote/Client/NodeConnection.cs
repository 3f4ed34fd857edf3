using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Hosting.Remote;

/// <summary>The client's end of one connection. Its callbacks take the <see cref="ClientGate"/>, and its other members need it.</summary>
internal sealed class NodeConnection(NodeConnections all, IFrameChannel channel, string address) : IFrameReceiver
{
    // Times are counted in ticks, so that a pause of this process closes no connection.
    private const int SilentTicks = 2 * RemoteExecutor.TicksPerSecond, GreetingTicks = 10 * RemoteExecutor.TicksPerSecond;

    private const int LeaderlessTicks = 2 * RemoteExecutor.TicksPerSecond;

    private const int MaxBacklogBytes = 4 << 20, MaxUnsentBytes = 8 << 20;

    private readonly Dictionary<ulong, RemoteRequest> _awaited = [];
    private readonly Dictionary<uint, GroupReport> _groups = [];
    private ulong _lastId;
    private long _ticks, _heardAt, _leaderReportedAt, _unsent;

    public string Address => address;

    /// <summary>Lowest number of a data group in the last report; null before the first.</summary>
    public uint? FirstDataGroup { get; private set; }

    /// <summary>The cluster's feature level in the last report.</summary>
    public int Level { get; private set; } = OwnedSession.Level;

    /// <summary>True from the node's welcome until the end.</summary>
    public bool IsReady { get; private set; }

    /// <summary>True if the node reaches the leader of the meta group, so it is not cut off from the cluster.</summary>
    public bool ReachesCluster => IsReady && RankFor(PartitionRoute.Catalogue.Group).HasLeader;

    /// <summary>True if the node has reported no leader of any group for longer than an election takes.</summary>
    public bool IsLeaderless { get; private set; }

    /// <summary>The reason why the connection has ended; null until then.</summary>
    public Refusal? EndReason { get; private set; }

    /// <summary>True if another request may be sent. Queues with few bytes under way have room that backlogs cannot take.</summary>
    public bool HasRoom(bool isLight) => Volatile.Read(ref _unsent) < (isLight ? MaxUnsentBytes : MaxBacklogBytes);

    /// <summary>Returns a value that is the greater, the better this node serves a group. A deposed leader has an earlier term.</summary>
    public (bool HasLeader, ulong Term, GroupReach Reach, bool IsKnown) RankFor(uint group) =>
        !_groups.TryGetValue(group, out var report) ? default
        : report.Reach == GroupReach.NoLeader ? (false, 0, report.Reach, true)
        : (true, report.Term, report.Reach, true);

    /// <summary>True if only this node reaches the leader of the meta group, or only this node reaches any leader.</summary>
    public bool ReachesMoreThan(NodeConnection other) =>
        other.IsLeaderless ? _groups.Keys.Any(group => RankFor(group).HasLeader) : ReachesCluster && !other.ReachesCluster;

    public void Send(RemoteRequest request, ReadOnlySpan<byte> command, long now)
    {
        var operation = request.Operation;
        request.Id = ++_lastId;
        request.SentOn = this;
        request.SentAt = now;
        _awaited.Add(request.Id, request);
        new RequestFrame
        {
            Id = request.Id,
            Type = (operation as NodeCall)?.Type ?? (RequestType)operation.Kind,
            HasDates = operation.HasDates && !request.IsProbed,
            IsFollowUp = IsFollowUp(operation) || request.Queue?.Kind == TrafficKind.Renewal,
            IsDebt = IsFollowUp(operation) && IsDebt(operation),
            TimeoutMilliseconds = uint.CreateSaturating(((operation.Deadline - now) / 1_000_000) + 1),
            Group = operation.Group,
            Tenant = request.Tenant,
            Command = command,
        }.SendTo(channel);
    }

    public void Forget(ulong id) => _awaited.Remove(id);

    public void OnTick()
    {
        if (++_ticks - _heardAt > (IsReady ? SilentTicks : GreetingTicks))
            End(new(RefusalKind.NoLeader, "it does not answer"));
        else if (_ticks % RemoteExecutor.TicksPerSecond == 0)
            channel.Send(ClientFrame.Ping, []);
    }

    public void End(Refusal reason)
    {
        if (EndReason is not null)
            return;
        EndReason = reason;
        IsReady = false;
        channel.Close();
        all.OnEnded(this);
    }

    public bool TryAdmit(int length) =>
        length <= (IsReady ? AnswerFrame.MaxBytes : ushort.MaxValue) ? true : throw new InvalidDataException(DescribeStranger());

    public void OnHeard() => _heardAt = _ticks;

    public void OnUnsentChanged(int bytes) => Interlocked.Add(ref _unsent, bytes);

    public void OnClosed(Exception? failure)
    {
        using (all.Gate.Enter())
            End(new(RefusalKind.NoLeader, IsReady ? failure?.Message.TrimEnd('.') ?? "it has closed the connection" : DescribeStranger()));
    }

    public void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload)
    {
        using var scope = all.Gate.Enter();
        if (EndReason is not null)
            return;
        var reader = new ByteReader(payload);
        switch (type)
        {
            case ClientFrame.Answer:
                OnAnswer(AnswerFrame.Read(payload));
                break;
            case ClientFrame.Welcome when reader.TryReadUInt32(out var version) && version == ClientHello.Version && reader.TryReadUInt64(out var id)
                && reader.TryReadUInt32(out var key) && reader.TryReadUInt32(out var value):
                IsReady = all.TryWelcome(this, id, new() { MaxKeyBytes = (int)key, MaxValueBytes = (int)value });
                OnStatus(reader);
                break;
            case ClientFrame.Status:
                OnStatus(reader);
                break;
            case ClientFrame.Votes when reader.TryReadUInt64(out var request):
                if (_awaited.GetValueOrDefault(request) is not { Operation: NodeCall call } transaction)
                    break;
                call.Votes = AnnouncedVote.ReadAll(reader);
                transaction.MayHaveEffect = true;
                channel.Send(ClientFrame.Proceed, payload[..sizeof(ulong)]);
                break;
            case ClientFrame.Goodbye:
                var goodbye = PortRefusal.DecodeGoodbye(payload);
                End(goodbye with { Reason = PrintableText.Of(goodbye.Reason) });
                break;
            default:
                throw new InvalidDataException($"it has sent an unexpected frame of type {(int)type}");
        }
    }

    private static string DescribeStranger() =>
        "it has not greeted the client; check that this is the node's ClientAddress, and set CaFile if the node uses TLS on this machine";

    private void OnAnswer(in AnswerFrame answer)
    {
        if (!_awaited.Remove(answer.Id, out var request))
            return;
        request.SentOn = null;
        request.Reason = answer.Refusal;
        all.Times.Set(request.Operation.Group, answer.Time);
        request.Owner.OnAnswer(request, answer);
    }

    private void OnStatus(ByteReader reader)
    {
        if (!IsReady)
            return;
        _groups.Clear();
        while (!reader.AtEnd)
        {
            var report = GroupReport.Read(ref reader);
            _groups[report.Group] = report;
            if (report.Reach == GroupReach.NoLeader)
                continue;
            all.Times.Set(report.Group, report.Time);
            _leaderReportedAt = _ticks;
        }

        Level = _groups.Remove(GroupReport.LevelMark, out var mark) ? int.CreateSaturating(mark.Term) : OwnedSession.Level;
        FirstDataGroup = _groups.Keys.Min(static group => group == PartitionRoute.Catalogue.Group ? default(uint?) : group);
        IsLeaderless = _ticks - _leaderReportedAt >= LeaderlessTicks;
        all.OnStatus(this);
    }

    private static bool IsFollowUp(Operation operation) => operation switch
    {
        // If the first group's read were refused, the reads of the other groups would empty the quota again before each repetition.
        Participant { Caller: Requests.IQuotaUse { Admission: { } admission } caller } part =>
            caller.IsFollowUp || part.IsLaterRead || (part.Kind == OperationKind.Read && admission.IsAdmitted),
        NodeCall call => call.IsFollowUp,
        _ => operation is Requests.IQuotaUse { IsFollowUp: true },
    };

    private static bool IsDebt(Operation operation) => operation switch
    {
        Participant part => part is { IsFreeRead: false, Caller: Requests.IQuotaUse { Admission.IsOfTransaction: true } },
        NodeCall call => call.IsDebt,
        _ => operation is Requests.IQuotaUse { Admission.IsOfTransaction: true },
    };
}
