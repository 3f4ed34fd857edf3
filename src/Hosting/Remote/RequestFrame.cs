using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Remote;

/// <summary>Kinds of a client's requests. The first three have the numbers of <see cref="OperationKind"/>. Append only.</summary>
internal enum RequestType : byte
{
    Write = 0,
    Read = 1,
    StaleRead = 2,

    /// <summary>A batch with keys in several groups, which the node coordinates.</summary>
    Transaction = 3,

    /// <summary>A <see cref="DirectoryCall"/> in the place of the command.</summary>
    Directory = 4,
}

/// <summary>Id (8), type (1), flags (1), timeout in ms (4), group (4), tenant (length, ASCII), encoded command.</summary>
internal readonly ref struct RequestFrame
{
    public const int MaxTenantBytes = 64;

    /// <summary>Maximum length of the payload.</summary>
    public const int MaxBytes = FixedBytes + MaxTenantBytes + CommandLimits.CommandCeiling;

    private const int FixedBytes = 19, DatesFlag = 1, FollowUpFlag = 2, DebtFlag = 4;

    public ulong Id { get; init; }

    public RequestType Type { get; init; }

    public bool HasDates { get; init; }

    /// <inheritdoc cref="Requests.IQuotaUse.IsFollowUp"/>
    public bool IsFollowUp { get; init; }

    /// <summary>True if the quota counts an administrator's follow-up. Nodes before 0.6 ignore the flag.</summary>
    public bool IsDebt { get; init; }

    public uint TimeoutMilliseconds { get; init; }

    public uint Group { get; init; }

    public ReadOnlySpan<byte> Tenant { get; init; }

    public ReadOnlySpan<byte> Command { get; init; }

    /// <exception cref="InvalidDataException">The bytes are not a request.</exception>
    public static RequestFrame Read(ReadOnlySpan<byte> payload)
    {
        var reader = new ByteReader(payload);
        if (!reader.TryReadUInt64(out var id) || !reader.TryReadByte(out var type) || type > (byte)RequestType.Directory
            || !reader.TryReadByte(out var flags) || !reader.TryReadUInt32(out var timeout) || !reader.TryReadUInt32(out var group)
            || !reader.TryReadByte(out var length) || length > MaxTenantBytes || !reader.TryReadExactly(length, out var tenant)
            || (type != (byte)RequestType.Directory && reader.Rest.Length < CommandEnvelope.Size))
            throw new InvalidDataException("it has sent a malformed request");
        return new RequestFrame
        {
            Id = id,
            Type = (RequestType)type,
            HasDates = (flags & DatesFlag) != 0,
            IsFollowUp = (flags & FollowUpFlag) != 0,
            IsDebt = (flags & DebtFlag) != 0,
            TimeoutMilliseconds = timeout,
            Group = group,
            Tenant = tenant,
            Command = reader.Rest,
        };
    }

    public void SendTo(IFrameChannel channel)
    {
        Span<byte> head = stackalloc byte[FixedBytes + MaxTenantBytes];
        BinaryPrimitives.WriteUInt64LittleEndian(head, Id);
        head[8] = (byte)Type;
        head[9] = (byte)((HasDates ? DatesFlag : 0) | (IsFollowUp ? FollowUpFlag : 0) | (IsDebt ? DebtFlag : 0));
        BinaryPrimitives.WriteUInt32LittleEndian(head[10..], TimeoutMilliseconds);
        BinaryPrimitives.WriteUInt32LittleEndian(head[14..], Group);
        head[18] = (byte)Tenant.Length;
        Tenant.CopyTo(head[FixedBytes..]);
        channel.Send(ClientFrame.Request, head[..(FixedBytes + Tenant.Length)], Command);
    }
}
