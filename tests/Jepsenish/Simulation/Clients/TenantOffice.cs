using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Creates tenants, adds and revokes tokens, and drops and recreates tenants until all faults have ended. Uses the real records and
/// commands in the order of <c>TenantDirectory</c>.
/// </summary>
internal sealed class TenantOffice(Cluster cluster)
{
    private const uint FirstPartition = 1_000_000;

    private readonly SeededRandom _random = Randomness.Fork(cluster.Options.Seed, "tenant changes");
    private uint _nextPartition = FirstPartition;
    private ulong _lastRevision;
    private int _lives;

    /// <summary>Names of the tenants.</summary>
    public static IReadOnlyList<string> Names { get; } = ["amber", "birch"];

    /// <summary>All tokens, including revoked ones.</summary>
    public List<TenantToken> Tokens { get; } = [];

    /// <summary>All lives of tenants in order.</summary>
    public List<TenantLife> Lives { get; } = [];

    private bool Stops => cluster.StandsSince < long.MaxValue;

    /// <summary>Changes one tenant repeatedly.</summary>
    public async Task KeepAsync(string name)
    {
        while (!Stops)
        {
            var life = new TenantLife(name, ++_lives);
            if (await CreateAsync(life) is not { } record)
                return;
            for (var changes = _random.Between(2, 12); changes > 0 && !Stops; changes--)
            {
                record = await ChangeTokensAsync(life, record);
                await cluster.Scheduler.SleepAsync(_random.Time(Millisecond, 400 * Millisecond));
            }

            if (!Stops)
                await DropAsync(life, record);
        }
    }

    private async Task<TenantRecord?> CreateAsync(TenantLife life)
    {
        var count = _random.Between(1, 2);
        var groups = cluster.Options.Groups;
        var partitions = Enumerable.Range(0, count).Select(_ => new TenantPartition(_nextPartition++, (uint)_random.Between(1, groups))).ToList();
        var record = new TenantRecord { Id = partitions[0].Number, InitialPartitionCount = partitions.Count, Partitions = partitions };
        Lives.Add(life);
        // Read after the previous life was dropped.
        var last = _lastRevision;
        var revision = await ReplaceAsync(life.Name, record);
        if (revision == 0)
            return null;
        foreach (var partition in partitions)
        {
            var quota = record.QuotaOf(partition) with { Revision = revision };
            if (await UntilOkAsync(partition.Route, into => SetPartitionCommand.Encode(into, quota, last)) is null)
                return null;
        }

        return record;
    }

    /// <summary>Adds a token, or revokes one or all.</summary>
    private async Task<TenantRecord> ChangeTokensAsync(TenantLife life, TenantRecord record)
    {
        var current = Tokens.Where(t => t.Life == life && t.RevokingAt == long.MaxValue).ToList();
        if (current.Count < 2 || _random.Chance(600))
        {
            var token = new TenantToken(life, string.Create(CultureInfo.InvariantCulture, $"token-{Tokens.Count}"));
            Tokens.Add(token);
            record = record with { TokenHashes = [.. record.TokenHashes, token.Hash] };
            if (await ReplaceAsync(life.Name, record) > 0)
                token.AddedAt = cluster.History.Position();
            return record;
        }

        var revoked = _random.Chance(300) ? current : [_random.Pick(current)];
        revoked.ForEach(t => t.RevokingAt = cluster.History.Position());
        record = record with { TokenHashes = [.. record.TokenHashes.Except(revoked.Select(t => t.Hash))] };
        if (await ReplaceAsync(life.Name, record) > 0)
            revoked.ForEach(t => t.RevokedAt = cluster.History.Position());
        return record;
    }

    private async Task DropAsync(TenantLife life, TenantRecord record)
    {
        var tokens = Tokens.Where(t => t.Life == life).ToList();
        tokens.ForEach(t => t.RevokingAt = Math.Min(t.RevokingAt, cluster.History.Position()));
        await ReplaceAsync(life.Name, null);
        if (Stops)
            return;
        tokens.ForEach(t => t.RevokedAt = Math.Min(t.RevokedAt, cluster.History.Position()));
        foreach (var partition in record.Partitions)
        {
            if (await UntilOkAsync(partition.Route, DropPartitionCommand.Encode) is { } revision)
                _lastRevision = Math.Max(_lastRevision, revision);
        }
    }

    /// <summary>
    /// Replaces or removes the catalogue's record of a tenant. Returns the record's revision, or 0 if the outcome is unknown.
    /// </summary>
    private async Task<ulong> ReplaceAsync(string name, TenantRecord? record)
    {
        var key = TenantRecord.KeyOf(name);
        var value = record?.Write();
        while (!Stops)
        {
            if (await AskAsync(PartitionRoute.Catalogue, OperationKind.Read, into => GetCommand.Encode(into, key)) is not { } result)
                continue;
            var (revision, isThere) = (new CommandResult(result).Revision, new CommandResult(result).Status == ResultStatus.Ok);
            if (value is null ? !isThere : isThere && new CommandResult(result).Value.SequenceEqual(value))
                return Math.Max(revision, 1);
            // Of two copies of the request, only one finds the expected revision.
            var expected = isThere ? revision : 0;
            await AskAsync(PartitionRoute.Catalogue, OperationKind.Write, into =>
            {
                if (value is null)
                    CompareAndSetCommand.EncodeDelete(into, key, Expectation.OfRevision(expected));
                else
                    CompareAndSetCommand.Encode(into, key, Expectation.OfRevision(expected), value);
            });
        }

        return 0;
    }

    /// <summary>Returns the revision of a partition's group after a command; null if the outcome is unknown.</summary>
    private async Task<ulong?> UntilOkAsync(PartitionRoute route, Action<PooledBuffer> encode)
    {
        while (!Stops)
        {
            if (await AskAsync(route, OperationKind.Write, encode) is { } result && new CommandResult(result).Status == ResultStatus.Ok)
                return new CommandResult(result).Revision;
        }

        return null;
    }

    private async Task<byte[]?> AskAsync(PartitionRoute route, OperationKind kind, Action<PooledBuffer> encode)
    {
        var running = cluster.Running.ToList();
        var result = running.Count == 0 ? null : await SimulatedOperation.AskAsync(cluster, _random.Pick(running), route, kind, encode);
        if (result is null)
            await cluster.Scheduler.SleepAsync(10 * Millisecond);
        return result;
    }
}
