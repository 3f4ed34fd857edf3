using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Tenants;

/// <summary>
/// Moves a partition between groups while clients write to it, and divides it in some runs. Steps may be lost, refused, repeated and late. At
/// most one group serves the partition, and no write is lost or returns. In every second run, groups reach the level of hashes one by one.
/// </summary>
public sealed class PartitionMoveProperties
{
    private const uint Partition = 9;
    private const int Groups = 3;

    [SeededProperty(300)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_partition_keeps_all_writes_while_it_moves(Seed seed)
    {
        var random = new SeededRandom(seed);
        var groups = new MemoryGroups(Groups) { FaultsPerMille = new[] { 0, 100, 400 }[random.Below(3)] };
        groups.Apply(new PartitionRoute(1, Partition), into => SetPartitionCommand.Encode(into, default));
        var longestCommand = new[] { 100, 100_000, 64 << 20 }[random.Below(3)];
        var written = new SortedDictionary<string, (string Value, ulong Revision)>(StringComparer.Ordinal);
        var (hashes, usesHashes) = (new MovedHashes(groups, random), random.Chance(500));
        if (usesHashes)
            RaiseLevel(groups, 1);
        // Location of the partition in the catalogue, which changes when a move has ended.
        var (at, last) = (1u, 0UL);
        TenantPartition[] halves = [];
        for (var move = 0; move < 6; move++)
        {
            var to = (uint)random.Between(1, Groups);
            if (move == 5 && random.Chance(700))
                halves = [new(Partition + 1, to, 1), new(Partition + 2, (uint)random.Between(1, Groups), 1)];
            else if (to == at)
                continue;
            var movers = new List<PartitionMover>();
            var order = (ulong)move + 1;
            PartitionMover? moved = null;
            for (var step = 0; moved is null && step < 6_000; step++)
            {
                // The process that runs a move may have stopped, and two processes may run the same move.
                if (movers.Count == 0 || (step < 2_000 && random.Chance(10)))
                    movers.Add(Begin());
                // Parts with a single record never catch up with continuous writes.
                if (step < 2_000 && random.Chance(400))
                {
                    // A group can have the partition before it has the level.
                    if (usesHashes && random.Chance(600))
                        hashes.Write(new[] { at, to }.Where(g => groups.MachineOf(g).Level > 0).Select(g => new PartitionRoute(g, Partition)));
                    else
                        last = Math.Max(last, Write(groups, written, hashes, random, at, to, last));
                }

                if (usesHashes && random.Chance(100))
                    hashes.Collect((uint)random.Between(1, Groups));
                if (usesHashes && random.Chance(50))
                    RaiseLevel(groups, (uint)random.Between(1, Groups));
                groups.Step(random);
                // The difference of the log times changes, so the move starts again.
                if (step < 2_000 && random.Chance(5))
                    groups.SetAhead((uint)random.Between(1, Groups), 1_000);
                if (step < 2_000 && random.Chance(5) && movers.Count > 0)
                    movers[0].Stop();
                if (step == 2_000)
                    groups.FaultsPerMille = 0;
            }

            if (moved is null)
                throw new InvalidOperationException($"the partition does not arrive in group {to}");
            var left = at;
            at = moved.To;
            groups.Apply(new PartitionRoute(left, Partition), into => DropPartitionCommand.Encode(into, order));
            Check(groups, written, hashes, at, halves);

            PartitionMover Begin()
            {
                var record = new PartitionMoveRecord("t", Partition, Partition, 0, at, to) { Halves = halves };
                var mover = new PartitionMover(groups, record, order, longestCommand, (ended, outcome) =>
                {
                    movers.Remove(ended);
                    moved ??= outcome == MoveOutcome.Moved ? ended : null;
                });
                mover.Start();
                return mover;
            }
        }

        // All steps that are still in progress come too late.
        for (var step = 0; step < 300; step++)
            groups.Step(random);
        Check(groups, written, hashes, at, halves);
    }

    private static void RaiseLevel(MemoryGroups groups, uint group) =>
        groups.Apply(new PartitionRoute(group, 0), into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    /// <summary>Writes to the group that serves the partition. Returns the revision.</summary>
    private static ulong Write(MemoryGroups groups, SortedDictionary<string, (string Value, ulong Revision)> written, MovedHashes hashes,
        SeededRandom random, uint at, uint to, ulong last)
    {
        var key = random.Below(40).ToString(CultureInfo.InvariantCulture);
        var value = new string('x', new[] { 1, 100, 20_000 }[random.Below(3)]) + random.Next().ToString(CultureInfo.InvariantCulture);
        var kind = random.Below(100);
        foreach (var group in new[] { at, to })
        {
            var result = new CommandResult(groups.Apply(new PartitionRoute(group, Partition), into =>
            {
                if (kind == 0)
                    ClearCommand.Encode(into);
                else if (kind <= 2)
                    FailingTransaction.Encode(
                        into, kind == 1 ? ClearCommand.Encode : removed => DeleteCommand.Encode(removed, Encoding.UTF8.GetBytes(key)));
                else if (kind < 25)
                    DeleteCommand.Encode(into, Encoding.UTF8.GetBytes(key));
                else
                    PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value));
            }));
            if (result.Status == ResultStatus.Moved)
                continue;
            if (kind is 1 or 2 && result.Status == ResultStatus.NotAnInteger)
                return 0;
            if (result.Status != ResultStatus.Ok || result.Revision <= last)
                throw new InvalidOperationException($"group {group} answers {result.Status}, revision {result.Revision} after {last}");
            if (kind == 0)
            {
                written.Clear();
                hashes.Clear();
            }
            else if (kind < 25)
            {
                written.Remove(key);
            }
            else
            {
                written[key] = (value, result.Revision);
            }

            return result.Revision;
        }

        return 0;
    }

    private static void Check(MemoryGroups groups, SortedDictionary<string, (string Value, ulong Revision)> written, MovedHashes hashes, uint at,
        TenantPartition[] halves)
    {
        PartitionRoute[] routes = halves.Length == 0 ? [new(at, Partition)] : [.. halves.Select(half => half.Route)];
        for (uint group = 1; group <= Groups; group++)
        {
            foreach (var route in routes.Append(new(at, Partition)).Select(r => r with { Group = group }).Distinct())
            {
                // A write without an effect, answered from the group's own state like a read.
                var count = new CommandResult(groups.Apply(route, CountCommand.Encode));
                var keys = written.Keys.Concat(hashes.Keys).Count(key => RouteOf(key) == route);
                if (count.Status == ResultStatus.Ok != routes.Contains(route) || (count.Status == ResultStatus.Ok && count.Number != keys))
                    throw new InvalidOperationException($"{route} answers {count.Status} and must have {keys} keys; {routes[0]} is served");
            }
        }

        foreach (var route in routes)
        {
            // Small hashes arrive at any level.
            if (hashes.Keys.Any())
                RaiseLevel(groups, route.Group);
            hashes.Check(route, key => RouteOf(key) == route);
        }

        foreach (var (key, expected) in written)
        {
            var found = new CommandResult(groups.Apply(RouteOf(key), into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key))));
            if (found.Status != ResultStatus.Ok || found.Revision != expected.Revision
                || !found.Value.SequenceEqual(Encoding.UTF8.GetBytes(expected.Value)))
                throw new InvalidOperationException($"key {key} has revision {found.Revision}, status {found.Status}; "
                    + $"it was written with {expected.Revision}");
        }

        PartitionRoute RouteOf(string key) => routes[KeyPartitioner.PartOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key)), routes.Length - 1)];
    }
}
