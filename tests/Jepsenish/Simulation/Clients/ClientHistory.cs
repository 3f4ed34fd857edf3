using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers;
using RaftKv.Tests.Jepsenish.Checkers.Transactions;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Requests and replies of all clients in one sequence.</summary>
internal sealed class ClientHistory(Scheduler scheduler)
{
    private readonly List<ClientOperation> _operations = [];
    private readonly SortedDictionary<string, int> _outcomes = new(StringComparer.Ordinal);
    private long _position;

    /// <summary>Operations on single keys that constrain the order.</summary>
    public IReadOnlyList<ClientOperation> Operations => _operations;

    /// <summary>Number of operations by outcome.</summary>
    public IReadOnlyDictionary<string, int> Outcomes => _outcomes;

    /// <summary>Number of completed operations.</summary>
    public int Done { get; private set; }

    /// <summary>Transactions on lists.</summary>
    public List<Transaction> Transactions { get; } = [];

    /// <summary>Returns the next position in the sequence.</summary>
    public long Position() => ++_position;

    /// <summary>Counts the outcome of an operation.</summary>
    public void Count(string kind, EventType outcome)
    {
        var name = $"{kind} {outcome}".ToLowerInvariant();
        _outcomes[name] = _outcomes.GetValueOrDefault(name) + 1;
        if (outcome == EventType.Ok)
            Done++;
    }

    /// <summary>Adds an operation on one key after its end, or after its outcome has become unknown.</summary>
    public void Add(long process, string key, Function function, string? value, string? expected, (long Position, long Time) invoked,
        EventType outcome)
    {
        Count(function.ToString(), outcome);
        if (outcome == EventType.Fail || (outcome == EventType.Info && function == Function.Read))
            return;
        _operations.Add(new ClientOperation
        {
            Process = process,
            Key = key,
            Function = function,
            Value = value,
            Expected = expected,
            Invoked = invoked.Position,
            Completed = outcome == EventType.Ok ? Position() : ClientOperation.Never,
            InvokedAt = invoked.Time,
            CompletedAt = outcome == EventType.Ok ? scheduler.Now : null,
        });
    }

    /// <summary>Records the start of an operation.</summary>
    public (long Position, long Time) Invoke() => (Position(), scheduler.Now);
}
