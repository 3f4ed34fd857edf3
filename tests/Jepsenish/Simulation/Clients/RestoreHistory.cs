using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Restored tenants with the content that each must have. Later cuts contain a tenant with all of its records, or not at all if the restore
/// has failed.
/// </summary>
internal sealed class RestoreHistory
{
    /// <summary>Prefix of keys that are written after a restore.</summary>
    public const string LaterPrefix = "later ";

    private readonly List<Attempt> _attempts = [];

    /// <summary>Names of the tenants that were restored and not dropped.</summary>
    public IReadOnlyList<string> Present => [.. _attempts.Where(a => a is { Outcome: EventType.Ok, DroppingAt: long.MaxValue }).Select(a => a.Name)];

    /// <summary>Adds a restore that begins.</summary>
    /// <param name="name">Name of the tenant, which no other restore has.</param>
    /// <param name="expected">Its content at the cut.</param>
    /// <param name="earlierRevision">Highest revision that any tenant has given.</param>
    /// <param name="now">Present time.</param>
    /// <param name="areClocksRight">True if no wall clock is wrong.</param>
    public Attempt Begin(string name, TenantContent expected, ulong earlierRevision, long now, bool areClocksRight)
    {
        var attempt = new Attempt(name, expected, now) { EarlierRevision = earlierRevision, AreClocksRight = areClocksRight };
        _attempts.Add(attempt);
        return attempt;
    }

    /// <summary>Removes the attempts to restore a tenant that a client has created instead.</summary>
    public void Forget(string name) => _attempts.RemoveAll(a => TenantDatabase.TenantOf(a.Name) == name);

    /// <summary>True if the outcome of a restore is not known.</summary>
    public bool HasUnknown => _attempts.Exists(a => a.Outcome == EventType.Info && a.End < long.MaxValue);

    /// <summary>A cut has shown that the restores with an unknown outcome were completed, by one of the attempts for each tenant.</summary>
    public void Settle(long now)
    {
        foreach (var attempts in _attempts.GroupBy(a => a.Name))
        {
            var isSettled = attempts.Any(a => a.Outcome == EventType.Ok);
            foreach (var attempt in attempts.Where(a => a.Outcome == EventType.Info && a.End < long.MaxValue))
            {
                (attempt.Outcome, attempt.End) = (isSettled ? EventType.Fail : EventType.Ok, now);
                isSettled = true;
            }
        }
    }

    /// <summary>Returns the restore of a tenant; null if there is none.</summary>
    public Attempt? Find(string name) => _attempts.FindLast(a => a.Name == name && a.Outcome == EventType.Ok);

    /// <summary>Compares the restored tenants with a later cut, which was made between two times.</summary>
    /// <exception cref="SimulationViolationException">A tenant is missing, incomplete or wrong.</exception>
    public void Check(CutContent cut, long from, long to)
    {
        foreach (var restores in _attempts.GroupBy(a => a.Name))
        {
            var found = cut.Tenants.GetValueOrDefault(restores.Key);
            // The default tenant is always there, and clients can write to its other databases before and after the restore.
            var (isDefault, hasKeys) = (TenantDatabase.TenantOf(restores.Key) == TenantRecord.Default, found?.HasKeysWithout(LaterPrefix) is true);
            if (found is null && restores.FirstOrDefault(a => a.Outcome == EventType.Ok && a.End < from && a.DroppingAt > to) is { } lost)
                throw new SimulationViolationException($"{lost} is missing at {from}");
            if (found is not null && restores.All(a => a.Outcome == EventType.Fail && a.End < from) && (!isDefault || hasKeys))
                throw new SimulationViolationException($"{restores.Last()} has failed, and the tenant has {found.Records.Count} keys at {from}");
            var isRestored = restores.Any(a => a.Outcome == EventType.Ok && a.End < from);
            if (found is not null && restores.FirstOrDefault(a => a.Outcome != EventType.Fail) is { } restored
                && (isRestored || !isDefault || hasKeys))
                restored.Compare(found, to);
        }
    }

    /// <summary>One restored tenant.</summary>
    internal sealed class Attempt(string name, TenantContent expected, long start)
    {
        /// <summary>Difference between two clocks, and between the groups' times in the log.</summary>
        private const long Slop = 5_000;

        public string Name => name;

        public TenantContent Expected => expected;

        /// <summary>Time of the outcome.</summary>
        public long End { get; set; } = long.MaxValue;

        public EventType Outcome { get; set; } = EventType.Info;

        /// <summary>Highest revision that any tenant had given when the restore began.</summary>
        public ulong EarlierRevision { get; init; }

        /// <summary>Time from which the tenant may be dropped.</summary>
        public long DroppingAt { get; set; } = long.MaxValue;

        /// <summary>True to check that times to live do not end early. Only possible if no wall clock is wrong.</summary>
        public bool AreClocksRight { get; init; }

        /// <exception cref="SimulationViolationException">The records differ.</exception>
        public void Compare(TenantContent found, long now)
        {
            var changed = CompareParcels(found);
            if (found.Records.Keys.Except(expected.Records.Keys).Except(changed)
                .FirstOrDefault(k => !k.StartsWith(LaterPrefix, StringComparison.Ordinal)) is { } added)
                throw new SimulationViolationException($"{this} has \"{added}\", which the backup does not have");
            // Milliseconds that have passed in each partition since the restore began: the same for all of its keys.
            var passed = new Dictionary<uint, long>();
            foreach (var (key, record) in expected.Records.ExceptBy(changed, r => r.Key))
            {
                if (!found.Records.TryGetValue(key, out var copy))
                {
                    if (record.Life is null)
                        throw new SimulationViolationException($"{this} misses \"{key}\"");
                    continue;
                }

                if ((copy.Value, copy.Kind, copy.Revision, copy.Life is null) != (record.Value, record.Kind, record.Revision, record.Life is null))
                    throw new SimulationViolationException($"{this} has \"{key}\" as {copy} and not as {record}");
                if (expected.Collections.TryGetValue(key, out var elements) && !elements.SequenceEqual(found.Collections[key]))
                    throw new SimulationViolationException($"{this} has other elements in \"{key}\" than the backup");
                if (record.Life - copy.Life is { } age && passed.TryAdd(copy.Partition, age) is false && passed[copy.Partition] != age)
                    throw new SimulationViolationException(
                        $"{this} has \"{key}\" with a time to live that is {age} ms shorter, and not {passed[copy.Partition]} ms as others");
            }

            var oldest = passed.Count == 0 ? 0 : passed.Values.Max();
            if (passed.Values.Any(age => age < 0))
                throw new SimulationViolationException($"{this} has longer times to live than the backup");
            var most = ((now - start) / Millisecond * 11 / 10) + Slop;
            if (!AreClocksRight)
                return;
            if (oldest > most || expected.Records.FirstOrDefault(r => r.Value.Life > most && !found.Records.ContainsKey(r.Key)) is { Key: not null })
                throw new SimulationViolationException($"{this} has lost more than {most} ms of the times to live");
        }

        public override string ToString() => $"tenant {name}, restored from {start} to {End}: {Outcome}";

        /// <summary>A restore turns each <see cref="QueueParcel"/> into a message. Returns the keys that this changes.</summary>
        private List<string> CompareParcels(TenantContent found)
        {
            var changed = new List<string>();
            foreach (var (key, record) in expected.Records.Where(r => QueuePostCommand.IsParcel(Encoding.UTF8.GetBytes(r.Key))))
            {
                if (!QueueParcel.TryRead(Convert.FromBase64String(record.Value), out _, out _, out var post)
                    || !QueueKeys.TryReadPrefixes(post.Keys, out var prefix, out _))
                    throw new SimulationViolationException($"the backup of {this} has an unreadable parcel \"{key}\"");
                var (queue, value) = (Encoding.UTF8.GetString(QueueKeys.DueOf(prefix)), Encoding.Latin1.GetString(post.Value));
                var (before, after) = (ValuesOf(expected, queue), ValuesOf(found, queue));
                if (found.Records.ContainsKey(key) || !after.Except(before).Any(e => e.Value.EndsWith(value, StringComparison.Ordinal)))
                    throw new SimulationViolationException($"{this} has not turned \"{key}\" into a message");
                if (before.Except(after).Any())
                    throw new SimulationViolationException($"{this} has lost a message of \"{queue}\"");
                changed.AddRange(key, queue, Encoding.UTF8.GetString(QueueKeys.IdsOf(prefix)));
            }

            return changed;
        }

        /// <summary>Returns the elements of a queue that hold the values of its messages.</summary>
        private static List<(string Name, string Value)> ValuesOf(TenantContent tenant, string queue) =>
            tenant.Collections.GetValueOrDefault(queue, []).FindAll(e => (byte)e.Name[0] is QueueNames.Log or QueueNames.Value);
    }
}
