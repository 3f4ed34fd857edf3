using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Writes the result of a command, in the format of <see cref="CommandResult"/>.</summary>
/// <remarks>Invariant: a refused command (<see cref="IsRefused"/>) changes nothing (<c>PartitionTests</c>, <c>GuardTests</c>).</remarks>
internal sealed class CommandReply(CommandContext context)
{
    /// <summary>Length of a result without a body.</summary>
    public const int HeadBytes = 1 + sizeof(ulong);

    private ResultStatus _refusal;

    /// <summary>The encoded result of the entry or query. A command appends its body here, after <see cref="Write(ResultStatus)"/>.</summary>
    public PooledBuffer Buffer { get; private set; } = null!;

    /// <summary>True if the command met a value of another kind, a quota or a guard. <see cref="EndCommand"/> then replaces its result.</summary>
    public bool IsRefused => _refusal != ResultStatus.Ok;

    /// <summary>Set by the results of records and collections, which have an expiry time behind the first byte of their body.</summary>
    public bool ShowsExpiry { get; set; }

    /// <summary>Begins the result of an entry or a query.</summary>
    public void Begin(PooledBuffer result) => (Buffer, _refusal) = (result, ResultStatus.Ok);

    /// <summary>Begins a command, alone or in a batch. Returns a value for <see cref="EndCommand"/>.</summary>
    public int BeginCommand()
    {
        _refusal = ResultStatus.Ok;
        context.Quota.Reset();
        context.Guards.PassesSets = false;
        return Buffer.Length;
    }

    /// <summary>Ends a command. The result of a refused command is replaced by the refusal.</summary>
    public void EndCommand(int start)
    {
        if (!IsRefused)
            return;
        Buffer.SetLength(start);
        Write(_refusal);
        if (_refusal == ResultStatus.QuotaExceeded)
            context.Quota.WriteRefusal(Buffer, context.Partition.Quota);
        if (_refusal == ResultStatus.StaleToken)
            context.Guards.WriteRefusal(Buffer, context.Locks);
        // Says that the key and its lease are in different partitions: see ResultStatus.DifferentPartitions.
        if (_refusal == ResultStatus.DifferentPartitions)
            Buffer.WriteByte(1);

        _refusal = ResultStatus.Ok;
    }

    /// <summary>Refuses the command. Always returns false.</summary>
    public bool Refuse(ResultStatus status)
    {
        _refusal = status;
        return false;
    }

    /// <summary>Writes the head of a result. A body may follow. Always returns true, so that a command can end with this call.</summary>
    public bool Write(ResultStatus status, ulong revision)
    {
        Buffer.WriteByte((byte)status);
        Buffer.WriteUInt64(revision);
        return true;
    }

    /// <inheritdoc cref="Write(ResultStatus, ulong)"/>
    public bool Write(ResultStatus status) => Write(status, context.Revision);

    /// <summary>Writes a complete result: Ok and a number. Always returns true.</summary>
    public bool WriteNumber(long number)
    {
        Write(ResultStatus.Ok);
        Buffer.WriteInt64(number);
        return true;
    }

    /// <summary>Writes a complete result with a record: see <see cref="CommandResult.Value"/>. NotFound if there is none.</summary>
    public void WriteRecord(bool found, in RecordHeader header, ReadOnlySpan<byte> value)
    {
        Write(found ? ResultStatus.Ok : ResultStatus.NotFound, header.Revision);
        if (!found)
            return;
        ShowsExpiry = true;
        Buffer.WriteByte((byte)header.Kind);
        Buffer.WriteInt64(header.ExpireAt);
        Buffer.Write(value);
    }

    /// <summary>Replaces the result by LimitExceeded and the name of the ceiling.</summary>
    public void WriteExceeded(CeilingKind ceiling)
    {
        // Also returns the buffer to the pool; otherwise many oversized requests would each keep the largest buffer.
        Buffer.Dispose();
        Write(ResultStatus.LimitExceeded);
        Buffer.WriteByte((byte)ceiling);
        if (context.Meter.MaxMemory == MemoryCeiling.Closed)
            Buffer.WriteByte(1);
    }

    /// <summary>Replies TooLarge and returns true if the key or the value exceeds the format's limit.</summary>
    public bool RefusesSize(int keyLength, long valueLength)
    {
        if (keyLength <= CommandLimits.KeyCeiling && valueLength <= CommandLimits.ValueCeiling)
            return false;
        Write(ResultStatus.TooLarge);
        return true;
    }

    /// <summary>Returns false if the result is longer than allowed, or another ceiling is exceeded.</summary>
    public bool CheckLength()
    {
        if (Buffer.Length > CommandLimits.ResultCeiling)
            context.Meter.Exceed(CeilingKind.Result);
        return !context.Meter.IsExceeded;
    }
}
