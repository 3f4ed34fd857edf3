using RaftKv.Tests.Jepsenish.Checkers;

namespace RaftKv.Tests.Jepsenish.Histories;

/// <summary>Type of a history event.</summary>
public enum EventType
{
    /// <summary>A client starts an operation.</summary>
    Invoke,

    /// <summary>The operation succeeded.</summary>
    Ok,

    /// <summary>The operation had no effect and never will.</summary>
    Fail,

    /// <summary>The outcome is unknown.</summary>
    Info,
}

/// <summary>
/// One line of a history. Missing fields are taken from the invocation, except the value of a read, where null means absent.
/// </summary>
public readonly record struct HistoryEvent(EventType Type, long Process, Function Function, string Key, string? Value, string? Expected, long? Time)
{
    /// <summary>True if a completion contains a value. The result of a read always counts.</summary>
    public bool HasValue { get; init; }

    /// <summary>
    /// True if a compare-and-set is known to have failed because of another value. Only then does it constrain the order.
    /// </summary>
    public bool SawOther { get; init; }

    /// <summary>Line number, for messages.</summary>
    public int Line { get; init; }
}

/// <summary>A history as a list of operations, built from events.</summary>
public sealed class History
{
    private readonly List<ClientOperation> _operations = [];
    private readonly Dictionary<long, (HistoryEvent Event, long Position)> _open = [];
    private readonly Dictionary<(Function, EventType), int> _counts = [];
    private long _position;

    /// <summary>Operations that constrain the order.</summary>
    public IReadOnlyList<ClientOperation> Operations => _operations;

    /// <summary>Number of operations by function and outcome.</summary>
    public IReadOnlyDictionary<(Function Function, EventType Outcome), int> Counts => _counts;

    /// <summary>Pairs events to operations. Events are ordered by time if all have one, otherwise by position.</summary>
    /// <exception cref="InvalidDataException">A completion has no matching invocation. The message names the line.</exception>
    public static History From(IReadOnlyList<HistoryEvent> events)
    {
        var history = new History();
        foreach (var item in events.All(e => e.Time is not null) ? events.OrderBy(e => e.Time) : (IEnumerable<HistoryEvent>)events)
            history.Add(item);
        foreach (var (invoked, position) in history._open.Values)
            history.Close(invoked, position, EventType.Info, null, null);
        history._open.Clear();
        return history;
    }

    /// <summary>Checks the history as strings if it contains appends, otherwise as registers.</summary>
    /// <exception cref="InvalidDataException">The history contains both appends and compare-and-sets.</exception>
    public Verdict Check(SearchLimits? limits = null, Action<string, KeyVerdict>? onKey = null)
    {
        var appends = Counts.Keys.Any(c => c.Function == Function.Append);
        if (appends && Counts.Keys.Any(c => c.Function == Function.CompareAndSet))
            throw new InvalidDataException("the history has both append and cas: check them apart");
        return LinearizabilityChecker.Check(Operations, o => appends ? new AppendModel(o) : new RegisterModel(o), limits, onKey);
    }

    private void Add(HistoryEvent item)
    {
        var position = _position++;
        if (item.Type == EventType.Invoke)
        {
            // A process has one open operation. A new invocation means that the outcome of the previous one is unknown.
            if (_open.Remove(item.Process, out var abandoned))
                Close(abandoned.Event, abandoned.Position, EventType.Info, null, null);
            _open.Add(item.Process, (item, position));
            return;
        }
        if (!_open.Remove(item.Process, out var open))
            throw new InvalidDataException($"line {item.Line}: process {item.Process} completes an operation that it did not invoke");
        if (open.Event.Function != item.Function)
            throw new InvalidDataException(
                $"line {item.Line}: process {item.Process} completes a {item.Function}, it invoked a {open.Event.Function} (line {open.Event.Line})");
        Close(open.Event, open.Position, item.Type, item, position);
    }

    private void Close(HistoryEvent invoked, long position, EventType outcome, HistoryEvent? completion, long? completedAt)
    {
        _counts[(invoked.Function, outcome)] = _counts.GetValueOrDefault((invoked.Function, outcome)) + 1;
        var sawOther = outcome == EventType.Fail && completion is { SawOther: true };
        if ((outcome == EventType.Fail && !sawOther) || (outcome == EventType.Info && invoked.Function == Function.Read))
            return;
        var isRead = invoked.Function == Function.Read;
        _operations.Add(new ClientOperation
        {
            Process = invoked.Process,
            Key = invoked.Key,
            Function = sawOther ? Function.SawOther : invoked.Function,
            Value = isRead ? completion?.Value : completion is { HasValue: true, Type: EventType.Ok } done ? done.Value : invoked.Value,
            Expected = completion is { HasValue: true, Type: EventType.Ok } again ? again.Expected : invoked.Expected,
            Invoked = position,
            Completed = outcome == EventType.Ok || sawOther ? completedAt!.Value : ClientOperation.Never,
            InvokedAt = invoked.Time,
            CompletedAt = outcome == EventType.Ok || sawOther ? completion?.Time : null,
        });
    }
}
