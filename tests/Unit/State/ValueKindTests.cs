using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.Server.Resp;
using RaftKv.Tests.Unit.State.Stacks;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Code for any key keeps a kind of value that it does not know: the stack of <see cref="StackTables"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ValueKindTests : IDisposable
{
    private const ValueKind Stack = StackTables.Kind;

    private readonly CommandDriver _group = CommandSample.CreateGroup();

    static ValueKindTests() => StackTables.Add();

    public void Dispose() => _group.Dispose();

    /// <summary>Commands on the left, replies on the right. The key <c>s</c> is a stack with the top item <c>top</c>.</summary>
    [Theory]
    [InlineData("TYPE s / EXISTS s / EXISTS s s / TOUCH s / DBSIZE / RANDOMKEY / KEYS *", "+stack / :1 / :2 / :1 / :1 / s / *1 s")]
    [InlineData("OBJECT REFCOUNT s / OBJECT IDLETIME s / OBJECT ENCODING s", ":1 / :0 / raw")]
    [InlineData("TTL s / EXPIRE s 100 / TTL s / PTTL s / STACK.PEEK s", ":-1 / :1 / :100 / :100000 / top")]
    [InlineData("EXPIRE s 100 / PERSIST s / EXPIRETIME s / STACK.PEEK s / EXPIRE s 0 / TYPE s", ":1 / :1 / :-1 / top / :1 / +none")]
    [InlineData("SET t 1 / EXPIRE s 100 / RENAME s t / TYPE s / TTL t / STACK.PEEK t", "+OK / :1 / +OK / +none / :100 / top")]
    [InlineData("SET t 1 / RENAMENX t s / RENAMENX s u / STACK.PEEK u / RENAME t u / GET u", "+OK / :0 / :1 / top / +OK / 1")]
    [InlineData("COPY s t / STACK.PUSH t new / STACK.PEEK t / STACK.PEEK s", ":1 / +OK / new / top")]
    [InlineData("COPY s t DB 1 / STACK.PEEK s / SELECT 1 / STACK.PEEK t", ":1 / top / +OK / top")]
    [InlineData("EXPIRE s 100 / MOVE s 1 / TYPE s / SELECT 1 / TTL s / STACK.PEEK s", ":1 / :1 / +none / +OK / :100 / top")]
    [InlineData("DEL s / TYPE s / STACK.PEEK s", ":1 / +none / $-1")]
    [InlineData("MULTI / STACK.PUSH t 1 / EXPIRE s 9 / TYPE s / TYPE t / EXEC",
        "+OK / +QUEUED / +QUEUED / +QUEUED / +QUEUED / *4 +OK :1 +stack +stack")]
    [InlineData("SET t 1 / MGET s t / SETNX s 1 / MSETNX s 1 / STACK.PUSH t 1 / STACK.PEEK t", "+OK / *2 $-1 1 / :0 / :0 / -WRONGTYPE / -WRONGTYPE")]
    [InlineData("SET s 1 / TYPE s", "+OK / +string")]
    [InlineData("EXPIRE s 100 / SET s 1 XX KEEPTTL / GET s / TTL s", ":1 / +OK / 1 / :100")]
    public async Task Redis_commands_for_any_key_keep_the_kind(string commands, string replies)
    {
        // With many partitions, commands on two keys are transactions.
        foreach (var partitions in new[] { 1, 16 })
            Assert.Equal(replies, await RunAsync(commands, partitions));
    }

    [Theory]
    [InlineData("GET s")]
    [InlineData("GETDEL s")]
    [InlineData("GETEX s EX 1")]
    [InlineData("GETSET s 1")]
    [InlineData("SET s 1 GET")]
    [InlineData("APPEND s 1")]
    [InlineData("INCR s")]
    [InlineData("INCRBYFLOAT s 1")]
    [InlineData("STRLEN s")]
    [InlineData("GETRANGE s 0 1")]
    [InlineData("SETRANGE s 0 x")]
    [InlineData("SETBIT s 0 1")]
    [InlineData("BITCOUNT s")]
    [InlineData("BITOP NOT t s")]
    public async Task A_command_on_strings_refuses_another_kind_and_changes_nothing(string command) =>
        Assert.Equal("-WRONGTYPE / top / :-1", await RunAsync($"{command} / STACK.PEEK s / TTL s"));

    [Fact]
    public async Task SCAN_selects_keys_by_their_kind() => Assert.Equal(
        "+OK / *2 0 *2 s t / *2 0 *1 s / *2 0 *1 t / *2 0 *0",
        await RunAsync("SET t 1 / SCAN 0 / SCAN 0 TYPE Stack / SCAN 0 TYPE string / SCAN 0 TYPE none"));

    [Theory]
    [InlineData("TTL l")]
    [InlineData("OBJECT REFCOUNT l")]
    [InlineData("OBJECT ENCODING l")]
    [InlineData("EXPIRE l 1")]
    [InlineData("RENAME l t")]
    [InlineData("RENAME s l")]
    [InlineData("MOVE l 1")]
    [InlineData("STACK.PUSH l 1")]
    public async Task Commands_for_any_key_refuse_a_lock(string command) => Assert.EndsWith(
        " / -WRONGTYPE / +lock / top", await RunAsync($"LOCK.ACQUIRE l me 60000 / {command} / TYPE l / STACK.PEEK s"), StringComparison.Ordinal);

    [Fact]
    public void A_watch_gets_the_kind_and_not_the_stored_bytes()
    {
        var from = _group.Index;
        Push();
        _group.Apply(into => RenameCommand.Encode(into, "s"u8, "t"u8));
        _group.Apply(into => PutCommand.Encode(into, "t"u8, "plain"u8));
        var changes = new List<(ChangeKind, ValueKind, string)>();
        var result = new CommandResult(_group.Query(into => WatchCommand.Encode(into, from, 1 << 20, isWhole: false, [])));
        for (var entries = WatchCommand.ReadResult(result, out _); entries.MoveNext();)
        {
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
                changes.Add((keys.Kind, keys.Header.Kind, $"{Encoding.UTF8.GetString(keys.Key)}={Encoding.UTF8.GetString(keys.Value)}"));
        }

        Assert.Equal(
            [(ChangeKind.Put, Stack, "s="), (ChangeKind.Put, Stack, "t="), (ChangeKind.Deleted, default, "s="), (ChangeKind.Put, default, "t=plain")],
            changes);
    }

    [Fact]
    public void A_snapshot_keeps_the_kind_of_stored_and_of_prepared_records()
    {
        Push();
        var vote = new VoteId(_group.State.Group, CommandSample.Session, 50);
        var batches = CommandSample.BothPartitions(
            into => StackPushCommand.Encode(into, "t"u8, "staged"u8), into => RenameCommand.Encode(into, "t"u8, "u"u8));
        _group.Apply(into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, batches), vote.Session, vote.Sequence);
        _group.MoveBySnapshot();
        _group.Partition = 0;
        _group.Apply(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed);
        });
        _group.Partition = CommandSample.Partition;
        Assert.Equal(("top", "staged"), (Peek(_group, "s"), Peek(_group, "u")));
    }

    [Fact]
    public void A_partition_moves_with_the_kinds_of_its_records()
    {
        Push();
        var from = _group.State.Group;
        using var target = new CommandDriver(from + 1);
        target.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        target.Partition = CommandSample.Partition;
        Assert.True(BeginExportCommand.TryReadResult(
            new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, from + 1, 1))), out var time, out var transfer));
        target.Apply(into => BeginImportCommand.Encode(into, from, transfer.Number, 1, time));
        var page = _group.Query(into => ExportCommand.Encode(into, transfer.Number, onlyChanged: false, 1 << 20, behind: null));
        target.Apply(into => ImportCommand.Encode(into, from, transfer.Number, 1, ExportPage.Read(new CommandResult(page)).Records));
        _group.Apply(into => StackPushCommand.Encode(into, "t"u8, "late"u8));
        var released = _group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1 << 20));
        target.Apply(into =>
            ActivateCommand.Encode(into, from, transfer.Number, new CommandResult(released).Revision, [], new CommandResult(released).Body));
        Assert.Equal(("top", "late"), (Peek(target, "s"), Peek(target, "t")));
    }

    [Fact]
    public async Task A_restore_and_a_backup_keep_the_kind_and_a_scan_with_values_skips_it()
    {
        var backup = new MemoryBackup();
        var tenant = backup.Add("default", null);
        backup.Put(tenant, "s", "\u0003top", kind: Stack);
        backup.Put(tenant, "t", "plain");
        await using var cluster = await PatientCluster.StartAsync(1, o => o.Groups = 1);
        await cluster.Nodes[0].Node.RestoreAsync(new MemoryStream(await backup.WriteAsync()), new RestoreOptions());
        await Assert.ThrowsAsync<WrongValueException>(async () => await cluster.Tenant.GetAsync("s"));
        Assert.Equal("t", Assert.Single(await cluster.Tenant.ScanAsync("").ToListAsync()).Name);

        using var stream = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(stream);
        stream.Position = 0;
        using var reader = await BackupReader.OpenAsync(stream, "the backup", null, default);
        var records = new List<(ValueKind, string)>();
        while (await reader.ReadAsync(default))
        {
            for (var read = new TransferredRecords(reader.Records.Span); read.MoveNext();)
                records.Add((read.Header.Kind, Encoding.UTF8.GetString(read.Value)));
        }

        Assert.Equal([(Stack, "\u0003top"), (ValueKind.Bytes, "plain")], records);
    }

    /// <summary>Its other replicas may run a version without the kind, and all must compute the same results.</summary>
    [Fact]
    public void A_group_below_the_level_of_a_kind_treats_it_like_an_unknown_one()
    {
        Assert.Equal(ResultsOf((ValueKind)14, StackTables.Level - 1), ResultsOf(Stack, StackTables.Level - 1));
        Assert.All(ResultsOf((ValueKind)14, StackTables.Level).Zip(ResultsOf(Stack, StackTables.Level)), r => Assert.NotEqual(r.First, r.Second));

        static string[] ResultsOf(ValueKind kind, int level)
        {
            using var group = new CommandDriver();
            group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
            group.State.Write(Keyspace.User, "s"u8, new RecordHeader(1, 0, kind), "\u0003top"u8);
            byte[][] results =
            [
                group.Apply(into => ScanCommand.Encode(into, [], [], exclusive: false, [], 10, 1 << 20, keysOnly: true)),
                group.Apply(into => ScanCommand.Encode(into, [], [], exclusive: false, [], 10, 1 << 20)),
                group.Apply(into => ExpireCommand.Encode(into, "s"u8, Expiry.After(1_000))),
                group.Apply(into => RenameCommand.Encode(into, "s"u8, "t"u8)),
                group.Apply(into => PutAnyCommand.Encode(into, "u"u8, kind, "\u0003top"u8)),
            ];
            return [.. results.Select(result => Convert.ToHexString(result))];
        }
    }

    private static string Peek(CommandDriver group, string key)
    {
        var result = new CommandResult(group.Query(into => StackPeekCommand.Encode(into, Encoding.UTF8.GetBytes(key))));
        return result.Status == ResultStatus.Ok ? Encoding.UTF8.GetString(result.Value) : result.Status.ToString();
    }

    /// <summary>Sends commands to a new tenant with the stack <c>s</c>. Returns the first word of each line of the replies.</summary>
    private static async Task<string> RunAsync(string commands, int partitions = 1)
    {
        using var node = new RespFixture();
        (node.Executor.Time, node.Executor.FeatureLevel) = (1_700_000_000_000, FeatureLevel.Current);
        var token = await node.CreateTenantAsync("shop", new TenantSettings { Partitions = partitions });
        var client = node.Connect();
        var replies = new List<string>();
        foreach (var command in $"AUTH shop {token} / STACK.PUSH s bottom / STACK.PUSH s top / {commands}".Split(" / "))
        {
            // The first request for a database is answered when the database has been created.
            var reply = client.Do(command.Split(' '));
            if (reply.Length == 0)
                reply = await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(20), Ambient.Time);
            var lines = reply.Split("\r\n", StringSplitOptions.RemoveEmptyEntries).Where(line => line[0] != '$' || line == "$-1");
            replies.Add(string.Join(' ', lines.Select(line => line.Split(' ')[0])));
        }

        return string.Join(" / ", replies.Skip(3));
    }

    private void Push() => _group.Apply(into => StackPushCommand.Encode(into, "s"u8, "top"u8));
}
