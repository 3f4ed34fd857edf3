using System.Diagnostics;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Stores a trace context as the id of a message that has none from the application. Its span id makes it unique, so no message is refused.
/// Format: the byte 0xFF, which no id in UTF-8 has; the W3C traceparent (55); the tracestate (the rest).
/// </summary>
/// <remarks>Invariant: the value of a traced message is unchanged, and no caller of this version sees the id (<c>QueueTracingTests</c>).</remarks>
internal static class TraceInId
{
    /// <summary>Below this level a node can run version 0.5, whose workers would show the context as an id of the application.</summary>
    public const int Level = 6;

    private const byte Marker = 0xFF;
    private const int ParentLength = 55;

    /// <summary>Leaves out the tracestate if the id would be too long. Returns an empty id if that is not enough.</summary>
    public static byte[] Encode(Activity span, CommandLimits limits)
    {
        if (span is not { Recorded: true, IdFormat: ActivityIdFormat.W3C })
            return [];
        byte[] id = [Marker, .. Encoding.UTF8.GetBytes(span.Id + span.TraceStateString)];
        return Fits(id.Length) ? id : Fits(1 + ParentLength) ? id[..(1 + ParentLength)] : [];

        bool Fits(int length) => limits.CheckName(length, "id", MessageState.IdCeiling) is null;
    }

    /// <summary>Returns the default for an id without a trace context.</summary>
    public static ActivityContext ContextOf(ReadOnlySpan<byte> id)
    {
        if (!IsContext(id))
            return default;
        var state = id[(1 + ParentLength)..];
        return ActivityContext.TryParse(
            Encoding.UTF8.GetString(id.Slice(1, ParentLength)), state.IsEmpty ? null : Encoding.UTF8.GetString(state), isRemote: true, out var parsed)
            ? parsed : default;
    }

    /// <summary>Returns the id that the application has given; empty if it has given none.</summary>
    public static ReadOnlySpan<byte> OwnIdOf(ReadOnlySpan<byte> id) => IsContext(id) ? [] : id;

    private static bool IsContext(ReadOnlySpan<byte> id) => id.Length > ParentLength && id[0] == Marker;
}
