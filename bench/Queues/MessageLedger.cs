using System.Diagnostics;
using System.Globalization;

namespace RaftKv.Bench.Queues;

/// <summary>Creates the numbered messages of a measurement, and counts how often each is handled. Thread-safe.</summary>
internal sealed class MessageLedger
{
    private const int MessageBytes = 256;

    private readonly Lock _gate = new();
    private readonly List<int> _handlings = [];
    private int _created;
    private int _handled;
    private TaskCompletionSource<long>? _caughtUp;

    /// <summary>Number of created messages.</summary>
    public int Count => Volatile.Read(ref _created);

    /// <summary>Number of messages whose handler has not begun.</summary>
    public int Backlog => Count - Volatile.Read(ref _handled);

    /// <summary>Returns a new message.</summary>
    public string Create()
    {
        lock (_gate)
        {
            _handlings.Add(0);
            return _created++.ToString(CultureInfo.InvariantCulture).PadRight(MessageBytes);
        }
    }

    /// <summary>The handler of all workers.</summary>
    public void Handle(string message)
    {
        var began = Stopwatch.GetTimestamp();
        var number = int.Parse(message.AsSpan().TrimEnd(), CultureInfo.InvariantCulture);
        lock (_gate)
        {
            if (++_handlings[number] == 1 && ++_handled == _created)
                _caughtUp?.TrySetResult(began);
        }
    }

    /// <summary>Returns the timestamp of the next handler that leaves no backlog.</summary>
    public Task<long> NextCatchUpAsync()
    {
        lock (_gate)
            return (_caughtUp = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
    }

    /// <summary>Checks that each message was handled exactly once.</summary>
    /// <exception cref="InvalidDataException">A message was lost or repeated.</exception>
    public void Check()
    {
        lock (_gate)
        {
            var (lost, repeated) = (_handlings.Count(times => times == 0), _handlings.Count(times => times > 1));
            if (lost + repeated > 0)
                throw new InvalidDataException($"of {_created} messages, {lost} were not handled and {repeated} more than once");
        }
    }
}
