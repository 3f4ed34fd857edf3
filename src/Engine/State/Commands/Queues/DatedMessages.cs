using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// The timed messages that wait for a date. Their score is <see cref="Base"/> plus the date, so they form the end of the index of due times, and
/// no shift of the <see cref="QueueClock"/> changes their dates. Reads convert these scores to the queue's time.
/// </summary>
internal readonly struct DatedMessages(CommandContext context, QueueElements elements, long now)
{
    /// <summary>More milliseconds than any delay has. A score still holds its sum with a date exactly. A constant of the format.</summary>
    public const long Base = 1L << 52;

    private bool IsEnabled => context.Level >= FeatureLevel.Of(CommandKind.QueuePost);

    /// <summary>The score of a date, less the queue's time at that date.</summary>
    private double Offset => (double)Base + context.Time + context.WallLead.Milliseconds - now;

    public bool IsDate(double score) => score >= Base && IsEnabled;

    /// <summary>Returns the queue's time at which any score is due.</summary>
    public double TimeOf(double score) => IsDate(score) ? score - Offset : score;

    /// <summary>Returns the <see cref="QueueNames.PlaceOf"/> of a stored message in the queue's time; null behind the last one.</summary>
    public byte[]? FindPlace(long position) => IsEnabled && elements.TryFind(QueueNames.PlaceOf(Base, []), out var name, position)
        ? QueueNames.PlaceOf(TimeOf(SortedSetFormat.ScoreOf(name, [])), SortedSetFormat.MemberOf(name)) : null;

    /// <summary>Returns the queue's time of the earliest date; infinity if there is none.</summary>
    public double FindFirstTime() => FindPlace(0) is { } place ? SortedSetFormat.ScoreOf(place, []) : double.PositiveInfinity;

    /// <summary>Counts the stored messages before a time of the queue, and those at that time with a lower number.</summary>
    public long CountBelow(double time, ReadOnlySpan<byte> number) => IsDate(time + Offset)
        ? elements.Reader.CountBelow(QueueNames.PlaceOf(Math.Ceiling(time) + Offset, double.IsInteger(time) ? number : []))
            - elements.Reader.CountBelow(QueueNames.PlaceOf(Base, [])) : 0;
}
