using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>What the clients of one work queue were told about its messages.</summary>
internal sealed class MessageLedger
{
    private readonly Dictionary<string, Message> _messages = new(StringComparer.Ordinal);

    public Message? Last { get; private set; }

    /// <summary>Returns a new message, before it is sent.</summary>
    public Message Add()
    {
        var name = $"message {_messages.Count + 1}";
        return Last = _messages[name] = new Message(name);
    }

    /// <summary>Returns the message that has a value: its name, and any number of dots.</summary>
    /// <exception cref="SimulationViolationException">No client has sent the value.</exception>
    public Message Find(string value) =>
        _messages.GetValueOrDefault(value.TrimEnd('.')) ?? throw new SimulationViolationException($"work queue: no client has added \"{value}\"");

    /// <summary>Checks that each added message is stored once, done once, or cancelled once before any delivery.</summary>
    /// <param name="stored">The values in the queue and in its dead letters.</param>
    /// <param name="done">Number of committed completions, by name.</param>
    /// <exception cref="SimulationViolationException">The content contradicts a reply.</exception>
    public void Check(IEnumerable<string> stored, IReadOnlyDictionary<string, int> done)
    {
        var copies = stored.CountBy(Find).ToDictionary();
        foreach (var message in _messages.Values)
        {
            var (waiting, completed) = (copies.GetValueOrDefault(message), done.GetValueOrDefault(message.Name));
            var isLost = message.Tokens.Count > 0 && waiting + completed == 0;
            var found = waiting + completed + message.Cancellations;
            var added = message.IsPosted ? done.GetValueOrDefault(message.Note) : found;
            if ((found != added && !(found == 0 && message.MayBeCancelled)) || (message.Cancellations > 0 && message.Tokens.Count > 0))
                throw new SimulationViolationException($"work queue: {message.Name} was added {added} times and is found {found} times "
                    + $"(cancellations: {message.Cancellations}, deliveries: {message.Tokens.Count})");
            if (isLost || !Allows(message.Addition, added) || !Allows(message.Completion, completed))
                throw new SimulationViolationException($"work queue: {message.Name} is stored {waiting} times and done {completed} times "
                    + $"(addition: {message.Addition}, deliveries: {message.Tokens.Count}, completion: {message.Completion})");
        }
    }

    private static bool Allows(EventType outcome, int effects) => effects == 0 ? outcome != EventType.Ok : effects == 1 && outcome != EventType.Fail;

    /// <summary>One message.</summary>
    internal sealed class Message(string name)
    {
        public string Name => name;

        /// <summary>The field that counts the commits of the transaction that adds the message.</summary>
        public string Note => $"added {name}";

        public bool IsPosted { get; set; }

        public int Cancellations { get; set; }

        public bool MayBeCancelled { get; set; }

        public EventType Addition { get; set; } = EventType.Info;

        /// <summary>Ok if a completion was acknowledged; else Info if the outcome of one is unknown.</summary>
        public EventType Completion { get; set; } = EventType.Fail;

        /// <summary>Fencing tokens of the deliveries that have reached a client.</summary>
        public SortedSet<ulong> Tokens { get; } = [];
    }
}
