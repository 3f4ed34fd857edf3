using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Hosting;

/// <summary>
/// Creates, moves, divides and drops tenants, and creates them again with the same names. Nodes stop in the middle of
/// these steps, and the logs of the groups have very different lengths. All fencing tokens of a tenant must be higher
/// than those of earlier tenants with its name.
/// </summary>
public sealed class TenantRevisionProperties
{
    private const int Groups = 3;

    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);
    private static readonly string[] Names = ["orders", "users"];

    [SeededProperty(60)]
    [Trait(Tier.Name, Tier.Gate)]
    public void Fencing_tokens_grow_when_a_tenant_is_dropped_and_created_again(Seed seed)
    {
        using var groups = new SeparateGroups(Groups);
        for (var group = 0U; group <= Groups; group++)
            groups[group].FeatureLevel = FeatureLevel.Current;
        new Run(groups, new SeededRandom(seed)).RunAsync().GetAwaiter().GetResult();
    }

    private sealed class Run(SeparateGroups groups, SeededRandom random)
    {
        // By name: id and highest token of the latest tenant, and highest token of the earlier tenants.
        private readonly Dictionary<string, (uint Id, ulong Last, ulong Before)> _known = [];

        public async Task RunAsync()
        {
            for (var step = 0; step < 60; step++)
            {
                var name = Names[random.Below(Names.Length)];
                // Another node performs each step.
                var tenants = new TenantDirectory(groups, () => Ring, new CommandLimits(), TimeSpan.FromSeconds(5));
                groups.StopsAfter = random.Chance(300) ? random.Below(20) : null;
                try
                {
                    await StepAsync(tenants, name);
                }
                catch (Exception e) when (e is UnavailableException or TenantExistsException or UnknownTenantException or GroupChangeException
                    or RestoreException or OutcomeUnknownException)
                {
                    // The node has stopped, or the step is not possible.
                }

                groups.StopsAfter = null;
                // Sometimes a partition is still moving when its tenant is dropped.
                if (random.Chance(300))
                    continue;
                foreach (var (restore, _) in await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default))
                    await tenants.Restores().Records.EndRestoreAsync(restore.Key, default);
                await MoveAsync(tenants);
                await tenants.Parts.Administration.FinishPendingAsync(default);
                await LockAsync(tenants, name);
            }

            await CheckNothingIsLeftAsync(new TenantDirectory(groups, () => Ring, new CommandLimits(), TimeSpan.FromSeconds(5)));
        }

        /// <summary>
        /// Ends all moves. Then a group may have records only of the partitions that the catalogue assigns to it.
        /// </summary>
        private async Task CheckNothingIsLeftAsync(TenantDirectory tenants)
        {
            for (var round = 0; (await tenants.Parts.Moves.ReadMovesLocallyAsync(default)).Count > 0; round++)
            {
                if (round == 100)
                    throw new InvalidOperationException("a move does not end");
                await MoveAsync(tenants);
            }

            foreach (var (restore, _) in await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default))
                await tenants.Restores().Records.EndRestoreAsync(restore.Key, default);
            await tenants.Parts.Administration.FinishPendingAsync(default);
            var held = new HashSet<PartitionRoute>();
            foreach (var name in Names)
                held.UnionWith((await tenants.ReadLocalRecordAsync(name, default))?.Partitions.Select(p => p.Route) ?? []);
            for (uint group = 1; group <= Groups; group++)
            {
                for (uint partition = 1; partition <= 1_000; partition++)
                {
                    if (groups[group].Count(new Space(partition, Keyspace.User)) > 0 && !held.Contains(new PartitionRoute(group, partition)))
                        throw new InvalidOperationException($"group {group} has records of partition {partition}, which is elsewhere or was dropped");
                }
            }
        }

        private async Task StepAsync(TenantDirectory tenants, string name)
        {
            switch (random.Below(9))
            {
                case 0 or 1:
                    await tenants.CreateAsync(name, new TenantSettings { Partitions = random.Between(1, 2) });
                    break;
                case 2 or 3:
                    await tenants.DropAsync(name);
                    break;
                case 7 or 8:
                    await RestoreAsync(tenants, name);
                    break;
                case 4:
                    groups.Lengthen((uint)random.Between(1, Groups), random.Below(500));
                    break;
                case 5:
                    await tenants.BeginMoveAsync(name, 0, (uint)random.Between(1, Groups));
                    await MoveAsync(tenants);
                    break;
                default:
                    // Changes of a tenant reach the groups only after its partitions have moved.
                    await MoveAsync(tenants);
                    await tenants.AlterAsync(name, s => s with { Partitions = Math.Min(4, s.Partitions + 1) });
                    await tenants.Parts.Splits.TryBeginSplitsAsync([], 1, default);
                    // A move of the first partition to its own group cancels its division.
                    if (random.Chance(300))
                        await tenants.BeginMoveAsync(name, 0, (await tenants.ReadLocalRecordAsync(name, default))?.Partitions[0].Group);
                    await MoveAsync(tenants);
                    break;
            }
        }

        private async Task RestoreAsync(TenantDirectory tenants, string name)
        {
            var backup = new MemoryBackup();
            var partitions = Enumerable.Range(1, random.Between(1, 3)).Select(i => new TenantPartition((uint)i, 1)).ToList();
            var tenant = backup.Add(
                name, new TenantRecord { Id = 1, InitialPartitionCount = partitions.Count, Partitions = partitions }, (ulong)random.Below(5_000));
            for (var i = 0; i < 10; i++)
                backup.Put(tenant, "k" + i, "v");
            await new ClusterRestore(groups, tenants.Parts, TimeSpan.FromSeconds(5)) { Patience = TimeSpan.Zero }
                .RunAsync(new MemoryStream(await backup.WriteAsync()), new RestoreOptions(), default);
        }

        private async Task MoveAsync(TenantDirectory tenants)
        {
            foreach (var move in await tenants.Parts.Moves.ReadMovesLocallyAsync(default))
            {
                for (var attempt = 0; attempt < 5 && !await tenants.Parts.Moves.ContinueMoveAsync(move, groups.SendAsync, default); attempt++)
                {
                }
            }
        }

        private async Task LockAsync(TenantDirectory tenants, string name)
        {
            if (await tenants.ReadLocalRecordAsync(name, default) is not { } record)
                return;
            var known = _known.GetValueOrDefault(name);
            if (known.Id != record.Id)
                known = (record.Id, 0, Math.Max(known.Last, known.Before));
            for (var i = 0; i < 4; i++)
            {
                var token = (
                    await tenants.Open(name).AcquireLockAsync(
                        i.ToString(CultureInfo.InvariantCulture),
                        random.Next().ToString(CultureInfo.InvariantCulture),
                        new LockOptions { Wait = TimeSpan.Zero })).FencingToken;
                // The token is 0 if another owner has the lock.
                if (token != 0 && token <= known.Before)
                    throw new InvalidOperationException(
                        $"a lock of tenant {name} has token {token}; an earlier tenant of that name had one with {known.Before}");
                known.Last = Math.Max(known.Last, token);
            }

            _known[name] = known;
        }
    }
}
