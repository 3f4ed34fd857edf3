using System.Net;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>The node's end of a client's connection: its greeting, its token, its heartbeats and its memory. Thread-safe.</summary>
/// <remarks>Invariant: nothing of a connection stays in the node after its requests have ended (<c>ClientPortTests</c>).</remarks>
internal sealed class PortConnection(ClientPort port, IFrameChannel channel, string address, ClientAdmission.Place place) : IFrameReceiver
{
    /// <summary>Frames up to this length need no room in the node's memory.</summary>
    private const int FewBytes = 16 << 10;

    // Times are counted in ticks, so that a pause of this process closes no connection.
    private const int SilentTicks = 30 * ClientPort.TicksPerSecond;

    private static readonly TimeSpan TickTime = TimeSpan.FromSeconds(1) / ClientPort.TicksPerSecond;

    /// <summary>Longest time for which a sign-in waits for the meta group's leader. After 10 s, a client would blame the address.</summary>
    private static readonly TimeSpan SignInWait = TimeSpan.FromSeconds(8);

    private readonly Lock _gate = new();
    private readonly TaskCompletionSource _ended = new();

    // Null until the token is accepted, and after the end.
    private volatile PortRequests? _requests;
    private volatile bool _isClosed;
    private TenantLimiter? _limiter;
    private TokenUses.Use? _tokenUse;
    private bool _hasGreeted;
    private long _ticks, _heardAt, _sentAt;
    private long _closesAt = (long)ClientAdmission.LoginTime.TotalSeconds * ClientPort.TicksPerSecond;

    // The allotment of the long frame that is arriving.
    private MemoryAccount.Allotment? _frame;

    public ClientPort Port => port;

    public IFrameChannel Channel => channel;

    public string Address => address;

    public bool IsClosed => _isClosed;

    /// <inheritdoc cref="TokenUses.Use.IsConfirmed"/>
    public bool IsTokenConfirmed => _tokenUse is { IsConfirmed: true };

    public Task Ended => _ended.Task;

    public UnsentAnswers Answers { get; } = new();

    public MemoryWaits MemoryWaits { get; } = new();

    public bool HasFrameMemory => _frame is not null;

    /// <summary>Passes the allotment of the present frame to the caller; null for a short frame.</summary>
    public MemoryAccount.Allotment? TakeFrameMemory() => _frame is null ? null : Interlocked.Exchange(ref _frame, null);

    public void Close()
    {
        _isClosed = true;
        channel.Close();
    }

    public bool TryAdmit(int length)
    {
        if (length > (_requests is null ? ClientHello.MaxBytes : RequestFrame.MaxBytes))
            throw new InvalidDataException(_hasGreeted ? "its frame is too long" : "it is no RaftKv client, or expects TLS");
        // The channel asks again after a pause. A frame that has its place in the account must not wait for answers as well.
        if (_frame is null && !Answers.HasRoom())
            return false;
        if (length <= FewBytes)
            return true;
        _heardAt = _ticks;
        return (_frame ??= port.Memory.Input.Begin(_requests?.Grant.Tenant ?? "")).GrowOrWait(RequestMemory.InputCopies * length, static () => { });
    }

    public void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload)
    {
        switch (type)
        {
            case ClientFrame.Hello when !_hasGreeted:
                _hasGreeted = true;
                _ = GuardAsync(GreetAsync(ClientHello.Read(payload)));
                break;
            case ClientFrame.Request when _hasGreeted:
                _requests?.OnRequest(RequestFrame.Read(payload));
                break;
            case ClientFrame.Proceed when _hasGreeted && new ByteReader(payload).TryReadUInt64(out var id):
                _requests?.OnProceed(id);
                break;
            case ClientFrame.Ping when _hasGreeted:
                break;
            default:
                throw new InvalidDataException($"it has sent an unexpected frame of type {(int)type}");
        }

        TakeFrameMemory()?.Dispose();
    }

    public void OnHeard() => _heardAt = _ticks;

    public void OnUnsentChanged(int bytes)
    {
        if (bytes < 0 || Answers.Bytes == 0)
            _sentAt = _ticks;
        Answers.Add(bytes);
    }

    public void OnClosed(Exception? failure)
    {
        _isClosed = true;
        TakeFrameMemory()?.Dispose();
        EndRequests();
        MemoryWaits.Close();
        place.Dispose();
        port.Remove(this);
        _ended.TrySetResult();
        if (failure is InvalidDataException)
            port.Log.OnRefused(address, failure.Message);
        else if (failure is not (null or IOException))
            port.Log.OnDefect(failure);
    }

    /// <summary>Checks the times, and sends a status unless it is null.</summary>
    public void OnTick(byte[]? status)
    {
        _ticks++;
        if (_ticks > _closesAt || _ticks - _heardAt > SilentTicks || (Answers.Bytes > 0 && _ticks - _sentAt > SilentTicks))
            Close();
        if (_frame?.TryCharge(TickTime) is false || !Answers.TryCharge(TickTime))
            Close();
        MemoryWaits.Expire(port.Runtime.Now);
        if (_requests is not { } requests)
            return;
        if (status is not null)
            channel.Send(ClientFrame.Status, status);
        requests.OnTick();
    }

    /// <summary>Closes the connection if work in the background fails.</summary>
    public async Task GuardAsync(Task work)
    {
        await work.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (work.Exception?.InnerException is RaftKvException failure)
            Dismiss(failure.Message);
        else if (!work.IsCompletedSuccessfully && !_isClosed)
            Fail(work.Exception?.InnerException ?? new OperationCanceledException());
    }

    /// <summary>Closes the connection because of a defect. May be called on a shard's thread.</summary>
    public void Fail(Exception defect)
    {
        Close();
        port.Log.OnDefect(defect);
    }

    private async Task GreetAsync(ClientHello hello)
    {
        if (port.QueryLevel < OwnedSession.Level || !port.Identity().IsFinal)
        {
            Dismiss($"clients need feature level {OwnedSession.Level}, and the cluster is starting or has nodes of an earlier version");
            return;
        }

        if (hello.Cluster is { } known && known != port.Identity().Cluster)
        {
            port.Log.OnRefused(address, "it has worked with another cluster, and must be restarted to use this one");
            Dismiss(PortRefusal.OtherCluster.Reason, RefusalKind.OtherCluster);
            return;
        }

        if (await SignInAsync(hello).ConfigureAwait(false) is not { } grant)
            return;
        var record = grant.Tenant is null ? null : await port.Tenants.Catalogue.ReadLocalRecordAsync(grant.Tenant, default).ConfigureAwait(false);
        if (TryBeginRequests(grant, record) is { } refusal)
        {
            port.Log.OnRefused(address, refusal, grant.Name);
            Dismiss(refusal);
            return;
        }

        port.Log.OnConnected(hello.Name, address, grant.Name);
    }

    /// <summary>Returns the rights of the client. Dismisses it and returns null if its token opens no keys.</summary>
    private async Task<TokenGrant?> SignInAsync(ClientHello hello)
    {
        var client = IPEndPoint.TryParse(address, out var remote) ? remote.Address : null;
        var signIn = new SignIn(port.Logins, port.Tokens, client, Encoding.UTF8.GetBytes(hello.Token));
        TokenGrant? grant;
        try
        {
            using var limit = new TimeLimit(SignInWait, port.Clock);
            grant = await signIn.CompleteAsync(port.Tenants.Tokens, hello.Tenant, TokenProof.Confirmation, limit.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            Dismiss(TokenConfirmations.Missing);
            return null;
        }

        if (grant is { Role: not TokenRole.Metrics, TenantId: < OwnedSession.Administrator })
            return grant;
        if (signIn.IsLimited)
        {
            // This is no denial: the client's requests keep waiting, because its token may be right.
            Dismiss(SignIn.TooMany, RefusalKind.Overloaded);
            return null;
        }

        port.Log.OnRefused(address, signIn.Expired?.DescribeEnd() ?? "its token is not valid", (grant ?? signIn.Expired)?.Name);
        Dismiss("The token is unknown or has expired, or the option Tenant does not name its tenant.", RefusalKind.Denied);
        return null;
    }

    /// <summary>Returns null, or the reason why there is no room for the connection.</summary>
    private string? TryBeginRequests(TokenGrant grant, TenantRecord? record)
    {
        lock (_gate)
        {
            if (_isClosed)
                return null;
            var requests = new PortRequests(this, grant);
            var limiter = grant.Tenant is null ? null : requests.Open(grant.Tenant).Limiter;
            if (record is not null)
                limiter!.ApplyLimits(record);
            var refusal = limiter?.TryAddConnection();
            if (refusal is null && !place.TryEnter(ClientAdmission.OwnerOf(grant)))
            {
                limiter?.RemoveConnection();
                refusal = $"the node has no room for another such client: {nameof(RaftKvOptions.ClientConnections)} is {port.Admission.Limit}";
            }

            if (refusal is not null)
            {
                requests.Dispose();
                return refusal;
            }

            _limiter = limiter;
            Answers.ShortAnswers = port.Memory.Replies.Begin(grant.Tenant ?? "", this);
            _closesAt = long.MaxValue;
            // The client connects again: it may have a new token by then.
            _tokenUse = port.TokenUses.Begin(grant, () => Dismiss("the token was revoked or has expired"), () => Dismiss(TokenConfirmations.Missing));
            _requests = requests;
            using var welcome = new PooledBuffer();
            welcome.WriteUInt32(ClientHello.Version);
            welcome.WriteUInt64(port.Identity().Cluster);
            welcome.WriteUInt32((uint)port.Limits.MaxKeyBytes);
            welcome.WriteUInt32((uint)port.Limits.MaxValueBytes);
            channel.Send(ClientFrame.Welcome, welcome.Span, port.EncodeStatus());
            return null;
        }
    }

    private void EndRequests()
    {
        lock (_gate)
        {
            if (_requests is not { } requests)
                return;
            _requests = null;
            _tokenUse?.Dispose();
            _limiter?.RemoveConnection();
            place.Leave();
            requests.Dispose();
        }
    }

    /// <summary>Serves no further request, and gives the client a second to read the reason.</summary>
    private void Dismiss(string reason, RefusalKind kind = RefusalKind.Other)
    {
        EndRequests();
        _closesAt = _ticks + ClientPort.TicksPerSecond;
        channel.Send(ClientFrame.Goodbye, PortRefusal.Encode(new(kind, reason)));
    }
}
