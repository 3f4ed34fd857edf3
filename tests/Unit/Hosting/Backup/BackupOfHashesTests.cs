using System.IO.Hashing;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Harness.Wait;
using static RaftKv.Tests.Unit.State.HashDriver;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Hashes on their way from a cluster through a chain of backups into another cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackupOfHashesTests
{
    private const string Home = "/backups";

    private readonly SimulatedFileSystem _files = new(Home);
    private (Guid Id, EarlierCut Cut)? _last;

    [Fact]
    public async Task Every_moment_of_a_chain_has_the_fields_of_its_hashes_in_any_number_of_partitions()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 3);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 4 });
        var map = new TenantMap((await node.Tenants.ReadLocalRecordAsync("shop", default))!);
        var far = Enumerable.Range(0, 100).Select(i => $"far {i}").First(key => RouteOf(key).Group != RouteOf("changed").Group);
        // The first one needs two pages.
        string[] wide = [.. Numbered(300).Select(field => field.PadRight(4_000, 'x'))];
        var hashes = new Dictionary<string, string[]>
        {
            ["changed"] = wide, ["small"] = Numbered(3), ["deleted"] = Numbered(70), ["expired"] = Numbered(71), ["{a}old"] = Numbered(72),
        };
        foreach (var (key, fields) in hashes)
            await WriteAsync(key, Put(key, fields));
        Assert.Equal(hashes.Count, (await node.BackupAsync(Stream.Null)).Keys);
        List<Dictionary<string, string[]>> moments = [new(hashes)];
        await AddMomentAsync(node.Cuts);

        await WriteAsync("changed", Put("changed", "f00100=new"));
        hashes["changed"] = [.. wide[..100], "f00100=new", .. wide[101..]];
        moments.Add(new(hashes));
        Assert.Equal(2, (await AddMomentAsync(node.Cuts)).Records);

        await WriteAsync("deleted", Delete("deleted"));
        await WriteAsync("{a}old", Rename("{a}old", "{a}new"));
        await WriteAsync("expired", into => ExpireCommand.Encode(into, "expired"u8, Expiry.After(1_000)));
        await cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(2));
        await RunDuringAsync(node, into => CommandSample.EncodeBatch(
            into, Put("changed", "a=first", "f00299=last"), Remove("changed", "f00000"), Put(far, Numbered(73))), AddMomentAsync);
        hashes = new()
        {
            ["changed"] = ["a=first", .. hashes["changed"][1..^1], "f00299=last"], ["small"] = Numbered(3), ["{a}new"] = Numbered(72),
            [far] = Numbered(73),
        };
        moments.Add(hashes);

        // The transaction has ended since. Its records have the revision of its vote.
        await WriteAsync(far, Remove(far, "f00072"));
        moments.Add(new(hashes) { [far] = Numbered(72) });
        await AddMomentAsync(node.Cuts);

        var directory = await (await BackupDirectory.OpenAsync(_files, Home, default)).CompareAsync(null, default);
        Assert.Equal(moments.Select(_ => default(string)), directory.Moments.Select(m => m.Problem));
        foreach (var (moment, partitions) in new[] { (0, 4), (1, 2), (2, 1), (2, 7), (3, 3) })
            await AssertRestoredAsync(await MergeAsync(directory, directory.Moments[moment], partitions), moments[moment]);

        PartitionRoute RouteOf(string key) => map.RouteOf(KeyPartitioner.HashOf(Bytes(key)));

        async Task WriteAsync(string key, Action<PooledBuffer> encode) => Assert.Equal(
            ResultStatus.Ok,
            await PendingOperation<ResultStatus>.SendAsync(node.Runtime, RouteOf(key), OperationKind.Write, Patience, encode, StatusOf, default));
    }

    [Fact]
    public async Task An_increment_has_a_stream_that_was_trimmed_by_copying()
    {
        await using var cluster = await MemoryCluster.StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 1 });
        var route = (await node.Tenants.ReadLocalRecordAsync("shop", default))!.Partitions[0].Route;
        await WriteAsync(StreamDriver.Batch(Enumerable.Range(1, 10_200).Select(date => StreamDriver.Add("s", (ulong)date))));
        await AddMomentAsync(node.Cuts);
        await WriteAsync(StreamDriver.Add("s", 20_000, new() { MaxLength = 100 }));
        await AddMomentAsync(node.Cuts);

        var directory = await (await BackupDirectory.OpenAsync(_files, Home, default)).CompareAsync(null, default);
        using var merged = new MemoryStream();
        using (var chain = await directory.OpenAsync(directory.Moments[1], null, default))
            await chain.CopyToAsync(merged, ["shop"], null, default);
        merged.Position = 0;
        using var groups = new SeparateGroups(1);
        groups[0].FeatureLevel = groups[1].FeatureLevel = FeatureLevel.Current;
        var tenants = new TenantDirectory(groups, () => new HashRing([new(1)], virtualNodes: 16), new CommandLimits(), Patience);
        await new ClusterRestore(groups, tenants.Parts, Patience).RunAsync(merged, new RestoreOptions(), default);
        var restored = (await tenants.ReadLocalRecordAsync("shop", default))!.Partitions[0].Route;
        Assert.Equal(await ReadAsync(node.Runtime, route, "s"), await ReadAsync(groups, restored, "s"));
        // The entries and the stream's head.
        Assert.Null(await RestoredHashes.CompareAsync(groups, tenants, "shop", [], elements: 101));

        async Task WriteAsync(Action<PooledBuffer> encode) => Assert.Equal(
            ResultStatus.Ok,
            await PendingOperation<ResultStatus>.SendAsync(node.Runtime, route, OperationKind.Write, Patience, encode, StatusOf, default));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Level_4_refuses_the_messages_of_level_5(bool isParcel)
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.RequestTimeout = Patience);
        var node = cluster.Nodes[0].Node;
        var shop = await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 1 });
        await shop.Queue("q").EnqueueAsync("m", new() { DueAt = DateTimeOffset.MaxValue, Id = "id" });
        if (isParcel && await shop.Queue("q").CancelAsync("id"))
            await shop.PutAsync(QueueDriver.Text(UsedQueue.ParcelKeyOf("{q}:due"u8, 0)), "");
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
        backup.Position = 0;
        using var groups = new SeparateGroups(1);
        groups[0].FeatureLevel = groups[1].FeatureLevel = 4;
        var tenants = new TenantDirectory(groups, () => new HashRing([new(1)], virtualNodes: 16), new CommandLimits(), Patience);
        var refusal = await Assert.ThrowsAsync<RestoreException>(
            () => new ClusterRestore(groups, tenants.Parts, Patience).RunAsync(backup, new RestoreOptions(), default));
        Assert.Contains("queues in a newer format, which need feature level 5", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Increments_have_the_changed_runs_and_a_lower_level_refuses_them_by_name()
    {
        await using var cluster = await MemoryCluster.StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 1 });
        var route = (await node.Tenants.ReadLocalRecordAsync("shop", default))!.Partitions[0].Route;
        var moments = new List<byte[]>();
        await ChangeAsync(StreamDriver.Create("s", 1_000, bytes: 170), CollectionCommands.PushValues("l", 2_000, 8));
        // Both keys, the stream's head, and four runs that keep their keys and lengths.
        Assert.Equal(7, await ChangeAsync(StreamDriver.DeleteEveryFifth(3, first: 501), Set(700, 7)));
        // A long value divides a run, a trim removes a range of runs, and both ends of the list change.
        await ChangeAsync(Set(900, 500), StreamDriver.Add("s", 2_000, new() { MaxLength = 602 }),
            into => ListPopCommand.Encode(into, "l"u8, ListEnd.Last, 300), into => ListPushCommand.Encode(into, "l"u8, ListEnd.First, "new"u8));

        var directory = await (await BackupDirectory.OpenAsync(_files, Home, default)).CompareAsync(null, default);
        Assert.Equal(moments.Select(_ => default(string)), directory.Moments.Select(m => m.Problem));
        for (var moment = 0; moment < moments.Count; moment++)
            Assert.Equal(moments[moment], await RestoreAsync(moment, FeatureLevel.Current));
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(2, ElementRun.Level - 1));
        Assert.Contains("lists or streams in a newer format, which need feature level 4", refusal.Message, StringComparison.Ordinal);

        static Action<PooledBuffer> Set(int index, int length) => into => ListSetCommand.Encode(into, "l"u8, index, new byte[length]);

        async Task<long> ChangeAsync(params Action<PooledBuffer>[] commands)
        {
            Assert.Equal(ResultStatus.Ok, await PendingOperation<ResultStatus>.SendAsync(
                node.Runtime, route, OperationKind.Write, Patience, StreamDriver.Batch(commands), StatusOf, default));
            moments.Add([.. await ReadAsync(node.Runtime, route, "s"), .. await ReadAsync(node.Runtime, route, "l")]);
            return (await AddMomentAsync(node.Cuts)).Records;
        }

        async Task<byte[]> RestoreAsync(int moment, int level)
        {
            using var merged = new MemoryStream();
            using (var chain = await directory.OpenAsync(directory.Moments[moment], null, default))
                await chain.CopyToAsync(merged, ["shop"], null, default);
            merged.Position = 0;
            using var groups = new SeparateGroups(1);
            groups[0].FeatureLevel = groups[1].FeatureLevel = level;
            var tenants = new TenantDirectory(groups, () => new HashRing([new(1)], virtualNodes: 16), new CommandLimits(), Patience);
            await new ClusterRestore(groups, tenants.Parts, Patience).RunAsync(merged, new RestoreOptions(), default);
            var restored = (await tenants.ReadLocalRecordAsync("shop", default))!.Partitions[0].Route;
            return [.. await ReadAsync(groups, restored, "s"), .. await ReadAsync(groups, restored, "l")];
        }
    }

    [Fact]
    public async Task A_cut_returns_the_runs_of_a_prepared_transaction_in_short_pages()
    {
        const int Runs = 1_500, PageBytes = 64 << 10;
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 3);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 4 });
        var map = new TenantMap((await node.Tenants.ReadLocalRecordAsync("shop", default))!);
        var route = RouteOf("{s}");
        var far = Enumerable.Range(0, 100).Select(i => $"far {i}").First(key => RouteOf(key).Group != route.Group);
        var keys = Enumerable.Range(0, Runs / 500).Select(i => $"{{s}}{i}").ToList();
        foreach (var key in keys)
        {
            Assert.Equal(ResultStatus.Ok, await PendingOperation<ResultStatus>.SendAsync(
                node.Runtime, route, OperationKind.Write, Patience, StreamDriver.Create(key, 2_500, bytes: 170), StatusOf, default));
        }

        EarlierCut earlier;
        await using (var before = await node.Cuts.OpenAsync(default))
        {
            before.KeepKeys(instead: 0);
            earlier = new(before);
        }

        var during = default((ulong, ulong, KeysDigest?));
        await RunDuringAsync(node, StreamDriver.Batch([.. keys.Select(DeleteFromEachRun), Put(far, "a=b")]), async cuts =>
        {
            await using var cut = await cuts.OpenAsync(default);
            during = await DescribeAsync(cut);
        });
        await using var after = await node.Cuts.OpenAsync(default);
        Assert.Equal(await DescribeAsync(after), during);

        PartitionRoute RouteOf(string key) => map.RouteOf(KeyPartitioner.HashOf(Bytes(key)));

        static Action<PooledBuffer> DeleteFromEachRun(string key) => StreamDriver.DeleteEveryFifth(500, key: key);

        async Task<(ulong, ulong, KeysDigest?)> DescribeAsync(IClusterCut cut) =>
            (await HashAsync(cut, new()), await HashAsync(cut, new(earlier)), await cut.SummarizeAsync(route.Partition, default));

        async Task<ulong> HashAsync(IClusterCut cut, CutCursor cursor)
        {
            var (hash, bytes) = (new XxHash3(), 0L);
            using var page = new PooledBuffer();
            for (var result = CutPage.More; result == CutPage.More; page.Clear())
            {
                result = await cut.ReadAsync(route.Partition, cursor, page, PageBytes, default);
                Assert.InRange(page.Length, 0, 2 * PageBytes);
                hash.Append(page.Span);
                bytes += page.Length;
            }

            Assert.InRange(bytes, 700 * Runs, long.MaxValue);
            return hash.GetCurrentHashAsUInt64();
        }
    }

    private static async Task<byte[]> ReadAsync(IOperationExecutor executor, PartitionRoute route, string key) =>
        await PendingOperation<byte[]>.SendAsync(executor, route, OperationKind.Read, Patience, into => GetAnyCommand.Encode(into, Bytes(key)),
            read => new CommandResult(read.Result.Span).Body.ToArray(), default);

    private static ResultStatus StatusOf(Operation operation) => new CommandResult(operation.Result.Span).Status;

    /// <summary>Returns a full backup of a moment, in which the record of the tenant asks for a number of partitions.</summary>
    private static async Task<MemoryStream> MergeAsync(BackupDirectory directory, BackupMoment moment, int partitions)
    {
        using var merged = new MemoryStream();
        using (var chain = await directory.OpenAsync(moment, null, default))
            await chain.CopyToAsync(merged, ["shop"], null, default);
        merged.Position = 0;
        using var reader = await BackupReader.OpenAsync(merged, "the backup", null, default);
        var record = new TenantRecord
        {
            Id = 1, InitialPartitionCount = partitions,
            Partitions = [.. Enumerable.Range(1, partitions).Select(p => new TenantPartition((uint)p, 1))],
        };
        var tenant = reader.Tenants[0] with { Record = JsonSerializer.Deserialize<JsonElement>(record.Write()) };
        Assert.InRange(reader.Header.ExpectedBytes, 1_200_000, 1_250_000);
        var backup = new MemoryStream();
        using var writer = await BackupWriter.BeginAsync(backup, reader.Header, [tenant], null, default);
        while (await reader.ReadAsync(default))
            await writer.WriteAsync(reader.Partition, reader.Records, replaces: false, default);
        await writer.CompleteAsync(default);
        backup.Position = 0;
        return backup;
    }

    private static async Task AssertRestoredAsync(Stream backup, Dictionary<string, string[]> hashes)
    {
        using var groups = new SeparateGroups(2);
        for (var group = 0u; group <= 2; group++)
            groups[group].FeatureLevel = FeatureLevel.Current;
        var tenants = new TenantDirectory(groups, () => new HashRing([new(1), new(2)], virtualNodes: 16), new CommandLimits(), Patience);
        var report = (await new ClusterRestore(groups, tenants.Parts, Patience).RunAsync(backup, new RestoreOptions(), default)).Tenants[0];
        Assert.Equal(hashes.Count, report.Keys);
        Assert.Equal(hashes.Count, (await tenants.DescribeAsync("shop")).Keys);
        Assert.InRange(report.Bytes, 1_150_000, 1_250_000);
        Assert.Null(await RestoredHashes.CompareAsync(groups, tenants, "shop", hashes, hashes.Where(h => h.Key != "small").Sum(h => h.Value.Length)));
    }

    /// <summary>Makes a cut when all groups of a transaction have voted for it, and none has learned the outcome.</summary>
    private static async Task RunDuringAsync(RaftKvNode node, Action<PooledBuffer> batch, Func<IClusterCuts, Task> cut)
    {
        var (hasVoted, isCut) = (new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), new TaskCompletionSource());
        var coordinator = new HeldUpExecutor(node.Runtime)
        {
            Before = operation => CommandEnvelope.Kind(operation.Command.Span) != CommandKind.EndTransactions ? null : () =>
            {
                hasVoted.TrySetResult();
                return isCut.Task;
            },
        };
        var transaction = PendingOperation<string?>.Rent();
        (transaction.Kind, transaction.Deadline) = (OperationKind.Write, node.Runtime.Now + (Patience.Ticks * TimeSpan.NanosecondsPerTick));
        batch(transaction.Command);
        transaction.AddressTransaction(new TenantRouters(coordinator, Ambient.Time).Of("shop"));
        var ended = transaction.RunAsync(coordinator, o => o.Status == OperationStatus.Completed ? $"{StatusOf(o)}" : o.Reason, default).AsTask();
        await Task.WhenAny(hasVoted.Task, ended);
        if (ended.IsCompleted)
            Assert.True(await ended == "Ok", await ended);
        await hasVoted.Task.WithPatience();
        // The outcome is sent at the first read of the cut.
        var isResumed = false;
        var interposed = new InterposedCutNode(node, () => Task.FromResult(isResumed = true))
        {
            BeforeRead = _ => Task.FromResult(isResumed && isCut.TrySetResult()),
        };
        await cut(interposed.CreateCuts());
        // Only a slow group is a reason to repeat the cut.
        Assert.Equal((interposed.FailedAttempts + 1) * (node.Runtime.Groups.Groups.Count + 1), interposed.Cuts);
        Assert.Equal("Ok", await ended);
    }

    /// <summary>Writes a full backup, or the changes since the last one.</summary>
    private async Task<BackupSummary> AddMomentAsync(IClusterCuts cuts)
    {
        await using var cut = await cuts.OpenAsync(default);
        var header = new BackupHeader { Id = Guid.NewGuid(), Previous = _last?.Id, Cluster = "1", Time = cut.Time, Needs = FeatureLevel.Current };
        var summary = default(BackupSummary);
        await BackupFiles.CreateAsync(_files, Home, async stream =>
        {
            (summary, _) = await new CutWriter(cut, Ambient.Time) { Since = _last?.Cut }.WriteAsync(stream, header, null, default);
            return header;
        });
        cut.KeepKeys(instead: 0);
        _last = (header.Id, new(cut));
        return summary!;
    }
}
