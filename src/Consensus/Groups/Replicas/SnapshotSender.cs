using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Streams a snapshot of the group to followers that need entries which the log no longer has, one follower at a time.
/// Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Chunks are read and checksummed off the shard's thread. A <see cref="SnapshotWindow"/> limits the unacknowledged ones.
/// These stay in memory, so a transfer resumes after a broken connection.
/// The first chunk waits until <see cref="StateComparer"/> has shown that the state is correct.
/// Invariant: a chunk carries the term in which the transfer began, and leaves only while this node leads in that term,
/// because a chunk tells its receiver who the leader is (LeadershipTests).
/// Invariant: a snapshot has the format version of the group's feature level, which every member supports (SnapshotSenderTests).
/// </remarks>
internal sealed class SnapshotSender(Replica replica, ReplicaContext context)
{
    /// <summary>Number of shards that can each have a full window of bytes in flight. All shards share one queue to a peer.</summary>
    private const int FullWindows = 4;

    /// <summary>
    /// Unacknowledged chunks are sent again after this time, which doubles up to the maximum. On a slow link they are
    /// late, not lost, and copies would delay them further.
    /// </summary>
    private const long ResendAfter = 1_000_000_000, LongestResendAfter = 30_000_000_000;

    /// <summary>A transfer without progress for this long is abandoned, and its snapshot's memory is freed.</summary>
    private const long GiveUpAfter = 120_000_000_000;

    /// <summary>
    /// The same while other followers wait for a snapshot, or the store is short of space. The transfer to a disconnected follower then ends
    /// at once.
    /// </summary>
    private const long YieldAfter = 5_000_000_000;

    /// <summary>Nanoseconds between two snapshots for a follower that has no room. Meanwhile none is open, so the store can free space.</summary>
    private const long OfferAgainAfter = 5_000_000_000;

    private readonly Dictionary<ulong, (long Until, bool WasShortOfSpace)> _pauses = [];
    private readonly Queue<ulong> _waiting = new();
    private readonly Queue<Chunk> _unacknowledged = new();
    private SnapshotWindow _window = new();
    private ISnapshotReader? _reader;
    private Configuration? _configuration;
    private StateSize _size;
    private ulong _peer;
    private ulong _term;
    private ulong _snapshotId;
    private ulong _lastId;
    private long _readOffset;
    private PooledBuffer? _readAhead;
    private bool _isFullyRead;
    private bool _isReading;
    private bool _isConfirmed;
    private long _lastProgress;
    private long _lastSend;
    private long _resendAfter = ResendAfter;
    private ulong _sentIndex;
    private long _sentAt;

    private long ProgressTimeout =>
        _waiting.Count == 0 && !replica.IsStoreShort ? GiveUpAfter
        : !context.IsConnected(ReplicaId.NodeOf(_peer)) ? 0 : _isConfirmed ? YieldAfter : GiveUpAfter;

    /// <summary>When the transfer has to be checked for progress. An open snapshot keeps the store from freeing space.</summary>
    public long NextDeadline => _reader is null ? long.MaxValue : _lastProgress + ProgressTimeout + 1;

    /// <summary>
    /// Index after which the log must be kept, for the follower that receives a snapshot or has just received one.
    /// <see cref="ulong.MaxValue"/> if there is none.
    /// </summary>
    public ulong ResumeIndex => _reader?.Position.Index ?? (_sentIndex > 0 && context.Now - _sentAt < YieldAfter ? _sentIndex : ulong.MaxValue);

    /// <summary>Bytes in flight from which the shard's transfers keep to their smallest windows.</summary>
    private long ShardLimit => context.Configuration.Raft.MaxInflightBytes * FullWindows / Math.Max(FullWindows, context.Configuration.Shards);

    private int Window => context.SnapshotBytesInFlight < ShardLimit ? _window.Chunks : SnapshotWindow.MinChunks;

    private bool IsStillLeader => replica.Core.Role == RaftRole.Leader && replica.Core.Term == _term;

    /// <summary>
    /// A follower needs entries that the log no longer has. Its snapshot starts when the transfers before it have
    /// ended.
    /// </summary>
    public void Enqueue(ulong peer)
    {
        if (_peer == peer || _waiting.Contains(peer))
            return;
        if (IsPaused(peer))
        {
            // The core asks again after the next heartbeat response.
            replica.Core.OnSnapshotEnded(peer, context.Now);
            return;
        }

        _waiting.Enqueue(peer);
        StartNext();
    }

    public void OnAnswer(Message answer)
    {
        switch (answer)
        {
            case SnapshotAcknowledged acknowledged when acknowledged.SnapshotId == _snapshotId && acknowledged.From == _peer:
                OnAcknowledged(acknowledged.NextOffset);
                break;
            case SnapshotRefused refused when refused.SnapshotId == _snapshotId && refused.From == _peer:
                if (refused.IsTooLarge)
                    _pauses[_peer] = (context.Now + OfferAgainAfter, replica.Core.StatusOf(_peer).IsShortOfSpace);
                End();
                break;
            default:
                break;
        }
    }

    /// <summary>
    /// Sends the unacknowledged chunks again, because the old connection may have lost some. The resend timeout stays:
    /// a reconnect says nothing about the speed of the link.
    /// </summary>
    public void OnPeerConnected(ulong peer)
    {
        if (_reader is null || peer != ReplicaId.NodeOf(_peer))
            return;
        Sometimes.Reached(Sometimes.SnapshotResumed);
        Resend();
    }

    public void OnLeadershipChanged()
    {
        if (!IsStillLeader)
            Stop();
    }

    /// <summary>Ends the transfer and forgets the followers that wait.</summary>
    public void Stop()
    {
        _waiting.Clear();
        _pauses.Clear();
        Close();
    }

    /// <summary>Ends the running transfer. Its follower gets a new snapshot later.</summary>
    public void Postpone()
    {
        if (_reader is null)
            return;
        _pauses[_peer] = (context.Now + OfferAgainAfter, WasShortOfSpace: false);
        End();
    }

    public void Tick(long now)
    {
        if (_reader is null)
        {
            StartNext();
            return;
        }

        if (!replica.Core.StatusOf(_peer).NeedsSnapshot(_reader.Position.Index))
        {
            // The follower has the entries already (an acknowledgement may have been lost), or is no longer a member.
            Sometimes.Reached(Sometimes.SnapshotNotNeeded);
            End();
        }
        else if (now - _lastProgress > ProgressTimeout)
        {
            Sometimes.Reached(Sometimes.SnapshotGivenUp);
            End();
        }
        else if (now - _lastSend > _resendAfter && !_isReading)
        {
            _resendAfter = Math.Min(2 * _resendAfter, LongestResendAfter);
            Resend();
        }
        else if (!_isConfirmed)
        {
            ReadMore();
        }
    }

    /// <summary>A pause ends with the follower's shortage of space, because the group may have no quorum without the follower.</summary>
    private bool IsPaused(ulong peer) =>
        _pauses.TryGetValue(peer, out var pause) && context.Now < pause.Until
        && (!pause.WasShortOfSpace || replica.Core.StatusOf(peer).IsShortOfSpace);

    /// <summary>
    /// Starts the next transfer. None starts while the store is full, because the sessions are saved into the store
    /// first, or during a long command. A tick tries again.
    /// </summary>
    private void StartNext()
    {
        while (_reader is null && !_isReading && !replica.IsStoreFull && !replica.IsBusy && _waiting.TryDequeue(out var peer))
        {
            // A state that contains part of an entry is never sent, and neither is a wrong one.
            // A follower whose state differs asks again, so no snapshot is open while it waits for a quorum.
            // A leader that lacks a custom command, too, cannot help a follower over the call.
            if (replica.Halt is null or { IsTainted: false, StateRequest: StateRequest.None }
                && (replica.Halt is not { IsOfUnknownCommand: true } || replica.Core.StatusOf(peer).StateRequest == StateRequest.None)
                && replica.Core.StatusOf(peer).NeedsSnapshot(replica.Machine.Applied.Index)
                && (replica.Core.StatusOf(peer).StateRequest != StateRequest.Differs || replica.MaySendState(0, peer)))
                Start(peer);
        }
    }

    private void Start(ulong peer)
    {
        _peer = peer;
        _term = replica.Core.Term;
        replica.Machine.Save();
        _reader = replica.Machine.State.OpenSnapshot(replica.Machine.Level);
        _size = replica.Machine.Level >= HeartbeatAcknowledged.SpaceLevel
            ? StateSize.Of(replica.Machine.State, context.Host.LevelOf(ReplicaId.NodeOf(peer))) : default;
        _configuration = GroupConfigurationRecord.Read(replica.Machine.State, replica.FirstConfiguration);
        _snapshotId = (replica.Node << 48) ^ (_term << 20) ^ ++_lastId;
        _readOffset = 0;
        _window = new();
        _isFullyRead = _isConfirmed = false;
        _lastProgress = _lastSend = context.Now;
        _resendAfter = ResendAfter;
        replica.RequestComparison(_reader.Position.Index);
        ReadMore();
    }

    private void OnAcknowledged(long nextOffset)
    {
        _lastProgress = context.Now;
        while (_unacknowledged.TryPeek(out var first) && first.Offset + first.Data.Length <= nextOffset)
        {
            _unacknowledged.Dequeue();
            Release(first);
            // An acknowledgement of a resent chunk does not tell which copy it answers, so it is no measure of the round trip.
            if (first.IsResent)
                continue;
            _window.OnAcknowledged(context.Now - first.SentAt);
            _resendAfter = Math.Clamp(2 * (context.Now - first.SentAt), ResendAfter, LongestResendAfter);
        }

        if (_unacknowledged.TryPeek(out var next) && next.Offset != nextOffset)
        {
            Sometimes.Reached(Sometimes.SnapshotBegunAgain);
            // The follower has lost its part of the snapshot in a restart: the transfer starts again.
            var peer = _peer;
            Close();
            Enqueue(peer);
            return;
        }

        if (_isFullyRead && _unacknowledged.Count == 0)
        {
            (_sentIndex, _sentAt) = (_reader!.Position.Index, context.Now);
            End();
        }
        else
        {
            ReadMore();
        }
    }

    private void ReadMore()
    {
        _isConfirmed = _isConfirmed || replica.MaySendState(_reader!.Position.Index, _peer);
        if (!_isConfirmed || _isReading || _isFullyRead || _unacknowledged.Count >= Window)
            return;
        _isReading = true;
        var reader = _reader!;
        var data = new PooledBuffer(context.Configuration.SnapshotChunkBytes + 4096);
        context.Readers.Snapshots.Run(() => reader.ReadChunk(data, context.Configuration.SnapshotChunkBytes),
            failure => OnRead(reader, data, failure));
    }

    private void OnRead(ISnapshotReader reader, PooledBuffer data, Exception? failure)
    {
        _isReading = false;
        if (!ReferenceEquals(reader, _reader))
        {
            // The transfer has ended during the read.
            data.Dispose();
            reader.Dispose();
            StartNext();
            return;
        }

        if (failure is UnreadableRecordException)
        {
            data.Dispose();
            context.Host.OnDamage(replica.Group, failure.Message);
            End();
            return;
        }

        if (failure is not null)
        {
            data.Dispose();
            context.Host.OnFailure(failure);
            return;
        }

        // A chunk must say whether it is the last one, so it is sent when the next one has been read.
        _isFullyRead = data.Length == 0;
        if (_isFullyRead && _readAhead is not null)
            data.Dispose();
        if (_readAhead is not null || _isFullyRead)
            SendNext(_readAhead ?? data);
        _readAhead = _isFullyRead ? null : data;
        ReadMore();
    }

    private void SendNext(PooledBuffer data)
    {
        var chunk = new Chunk(_readOffset, data, Crc32C.Compute(data.Span), _isFullyRead, context.Now);
        _readOffset += data.Length;
        _unacknowledged.Enqueue(chunk);
        context.SnapshotBytesInFlight += data.Length;
        Send(chunk);
    }

    private void Release(Chunk chunk)
    {
        context.SnapshotBytesInFlight -= chunk.Data.Length;
        chunk.Data.Dispose();
    }

    private void Resend()
    {
        foreach (var chunk in _unacknowledged)
        {
            chunk.IsResent = true;
            Send(chunk);
        }

        _lastSend = context.Now;
    }

    private void Send(Chunk chunk)
    {
        // Leadership may have ended in this turn, before OnLeadershipChanged was called.
        if (!IsStillLeader)
            return;
        _lastSend = context.Now;
        var position = _reader!.Position;
        context.Outbox.Add(replica.Group, new SnapshotChunk
        {
            From = replica.Core.Self,
            To = _peer,
            Term = _term,
            SnapshotId = _snapshotId,
            SnapshotIndex = position.Index,
            SnapshotTerm = position.Term,
            SnapshotTime = position.Time,
            Configuration = _configuration!,
            Offset = chunk.Offset,
            Checksum = chunk.Checksum,
            IsLast = chunk.Last,
            DiskBytes = _size.DiskBytes,
            IndexBytes = _size.IndexBytes,
            Data = chunk.Data.Memory,
        });
    }

    private void End()
    {
        var peer = _peer;
        Close();
        replica.Core.OnSnapshotEnded(peer, context.Now);
        replica.Schedule();
        StartNext();
    }

    private void Close()
    {
        foreach (var chunk in _unacknowledged)
            Release(chunk);
        _unacknowledged.Clear();
        _readAhead?.Dispose();
        _readAhead = null;
        // A read that is under way still uses the reader, and disposes it at its end.
        if (!_isReading)
            _reader?.Dispose();
        _reader = null;
        _peer = 0;
        _snapshotId = 0;
    }

    private sealed record Chunk(long Offset, PooledBuffer Data, uint Checksum, bool Last, long SentAt)
    {
        public bool IsResent { get; set; }
    }
}
