using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>The result that a script has seen for a command. Encoded: time (8), expiry time (8), digest (16).</summary>
/// <param name="Time">The log time at which the script has run. Streams take their ids and idle times from it.</param>
/// <param name="ExpireAt">The expiry time in the result; 0 if it has none, and the least number if it is not compared.</param>
/// <param name="Digest">Hash of the result without its revision and expiry time. 0 if the script has only assumed that it is no error.</param>
public readonly record struct Prediction(long Time, long ExpireAt = 0, UInt128 Digest = default)
{
    public const int Size = 32;

    /// <summary>Position of the expiry time in the result of a record or a collection.</summary>
    private const int ExpiryStart = CommandResult.HeadSize + 1;

    private const long AnyExpiry = long.MinValue;

    public static Prediction Read(ReadOnlySpan<byte> from) => new(
        BinaryPrimitives.ReadInt64LittleEndian(from), BinaryPrimitives.ReadInt64LittleEndian(from[8..]),
        BinaryPrimitives.ReadUInt128LittleEndian(from[16..]));

    public void Write(PooledBuffer into)
    {
        into.WriteInt64(Time);
        into.WriteInt64(ExpireAt);
        BinaryPrimitives.WriteUInt128LittleEndian(into.GetSpan(16), Digest);
        into.Advance(16);
    }

    /// <summary>Returns a prediction that only the same expiry time meets. No key has its remaining time, which is not positive.</summary>
    public Prediction WithExactExpiry() => this with { Time = long.MaxValue };

    /// <summary>Returns a prediction that any expiry time meets.</summary>
    public Prediction WithAnyExpiry() => this with { ExpireAt = AnyExpiry };

    /// <summary>Describes the result of the command that has just run. It begins at <paramref name="start"/> of the reply.</summary>
    internal static Prediction Of(CommandContext context, int start)
    {
        var result = context.Reply.Buffer.Span[start..];
        if (!context.Reply.ShowsExpiry || result[0] != (byte)ResultStatus.Ok)
            return new(context.Time, 0, XxHash128.HashToUInt128(result[CommandResult.HeadSize..], result[0]) | 1);
        var digest = XxHash128.HashToUInt128(result[(ExpiryStart + sizeof(long))..], (1 + result[CommandResult.HeadSize]) << 8);
        return new(context.Time, BinaryPrimitives.ReadInt64LittleEndian(result[ExpiryStart..]), digest | 1);
    }

    /// <summary>A time to live that the script has set itself begins at the commit. So an equal remaining time matches too.</summary>
    internal bool IsMet(CommandContext context, int start)
    {
        if (Digest == 0)
            return (ResultStatus)context.Reply.Buffer.Span[start] is ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.ConditionFailed;
        var actual = Of(context, start);
        return actual.Digest == Digest
            && (ExpireAt == AnyExpiry || actual.ExpireAt == ExpireAt || unchecked(actual.ExpireAt - actual.Time == ExpireAt - Time));
    }
}
