using System.Net;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The answers that customers got, and so the orders that the ledger must have and must not have. Thread-safe.</summary>
/// <remarks>Each order is sent once, because a repetition would hide a refusal that took effect.</remarks>
internal sealed class OrderBook
{
    private readonly Dictionary<string, Order> _orders = [];

    private enum Fate
    {
        Placed,
        Refused,
        Unknown,
        RolledBack,

        /// <summary>Accepted while the restore point was taken. A rollback keeps the earlier ones of these orders.</summary>
        AtRestorePoint,

        /// <summary>Accepted during the restore. A rollback keeps the later ones of these orders.</summary>
        AtRestore,
    }

    /// <summary>Records an answer. The status is 0 if there was none.</summary>
    public void Add(string id, Period time, HttpStatusCode status)
    {
        var fate = status switch
        {
            HttpStatusCode.OK => Fate.Placed,
            HttpStatusCode.ServiceUnavailable or HttpStatusCode.TooManyRequests => Fate.Refused,
            _ => Fate.Unknown,
        };
        lock (_orders)
            _orders.Add(id, new(id, time, status) { Fate = fate });
    }

    public int Count(HttpStatusCode status)
    {
        lock (_orders)
            return _orders.Values.Count(order => order.Status == status);
    }

    /// <summary>Expects the loss of the orders between a restore point and its restore. All orders of that time must be recorded.</summary>
    public void RollBack(Period point, Period restore)
    {
        lock (_orders)
        {
            foreach (var order in _orders.Values.Where(o => o.Fate == Fate.Placed && !o.Time.IsBefore(point) && !restore.IsBefore(o.Time)))
            {
                order.Fate = (point.IsBefore(order.Time), order.Time.IsBefore(restore)) switch
                {
                    (true, true) => Fate.RolledBack,
                    (false, true) => Fate.AtRestorePoint,
                    (true, false) => Fate.AtRestore,
                    _ => Fate.Unknown,
                };
            }
        }
    }

    /// <summary>Returns what is wrong with a ledger whose queue is empty. Later ledgers must agree with this one about uncertain orders.</summary>
    public List<string> Compare(IReadOnlyList<string> ledger)
    {
        var booked = ledger.CountBy(id => id).ToDictionary();
        lock (_orders)
        {
            Order[] kept = [.. _orders.Values.Where(o => o.Fate is Fate.AtRestorePoint or Fate.AtRestore && booked.ContainsKey(o.Id))];
            List<string> problems = [.. booked.Keys.Except(_orders.Keys).Select(id => $"{id} was never ordered")];
            foreach (var order in _orders.Values)
            {
                if (order is { Fate: Fate.Unknown, Status: not (0 or HttpStatusCode.GatewayTimeout or HttpStatusCode.OK) })
                    problems.Add($"{order.Id} got the status {order.Status}");
                if (booked.GetValueOrDefault(order.Id) is var count && !IsAllowed(order, count, kept))
                    problems.Add($"{order.Id} ({order.Fate}) is booked {count} times");
            }

            foreach (var order in _orders.Values)
                order.Fate = booked.ContainsKey(order.Id) ? Fate.Placed : order.Status == HttpStatusCode.OK ? Fate.RolledBack : order.Fate;
            return problems;
        }
    }

    public override string ToString()
    {
        lock (_orders)
            return string.Join(", ", _orders.Values.CountBy(order => order.Fate).Select(fate => $"{fate.Value} {fate.Key}"));
    }

    private static bool IsAllowed(Order order, int bookings, Order[] kept) => (bookings, order.Fate) switch
    {
        (0, Fate.AtRestorePoint) => !kept.Any(other => other.Fate == order.Fate && order.Time.IsBefore(other.Time)),
        (0, Fate.AtRestore) => !kept.Any(other => other.Fate == order.Fate && other.Time.IsBefore(order.Time)),
        (0, not Fate.Placed) or (1, not (Fate.Refused or Fate.RolledBack)) => true,
        _ => false,
    };

    private sealed record Order(string Id, Period Time, HttpStatusCode Status)
    {
        public Fate Fate { get; set; }
    }
}
