using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// The definition of each command agrees with what the command does. Other code relies on the definitions: a key that is not
/// declared, for example, could change while a transaction holds it.
/// Each test applies the <see cref="CommandSample"/> of the kind.
/// </summary>
public class CommandDefinitionTests
{
    public static TheoryData<CommandKind> Kinds => [.. Enum.GetValues<CommandKind>()];

    public static TheoryData<CommandKind> PartsOfBatches => [.. Enum.GetValues<CommandKind>().Where(kind => kind.Has(CommandTraits.InBatch))];

    [Theory]
    [MemberData(nameof(Kinds))]
    public void Every_kind_has_a_definition_and_a_sample_that_succeeds(CommandKind kind)
    {
        Assert.True(CommandTable.Find(kind) is not null, $"{kind} has no definition: add it to CommandTable");
        Assert.True(CommandSample.All.ContainsKey(kind), $"{kind} has no sample: add one to CommandSample.All");
        var sample = CommandSample.All[kind];
        Assert.Equal(kind, CommandEnvelope.Kind(sample.Encoded()));
        using var group = CommandSample.CreateGroup();
        Assert.Equal(ResultStatus.Ok, new CommandResult(sample.Run(group)).Status);
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_command_declares_the_keys_that_it_reads_and_changes(CommandKind kind)
    {
        var (sample, accesses, _) = Run(kind);
        if (kind.Has(CommandTraits.IgnoresTransactions))
            return;
        var scope = new CommandScope();
        scope.Read(sample.Encoded());
        foreach (var (partition, key, _) in accesses)
        {
            var isDeclared = scope.Partitions.Contains(partition)
                || (key is null ? scope.HasRanges : scope.Keys.Contains(HeldKey.HashOf(partition, key)));
            var name = key is null ? "all keys" : Encoding.UTF8.GetString(key);
            Assert.True(isDeclared, $"{kind} reads or changes {name}, which its definition does not declare");
        }

        // Declaring all keys of a partition is right only for a command that needs them: a transaction over several partitions
        // cannot contain it.
        if (scope.Partitions.Count > 0 && kind.Has(CommandTraits.InBatch))
            Assert.True(accesses.Exists(a => a.Key is null), $"{kind} declares no keys, but needs only some: set ReadKeys in its definition");
        foreach (var key in scope.Keys)
            Assert.True(accesses.Exists(a => a.Key is not null && HeldKey.HashOf(a.Partition, a.Key) == key),
                $"{kind} declares a key that it does not need");
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_command_changes_no_more_records_than_its_traits_allow(CommandKind kind)
    {
        var (_, accesses, _) = Run(kind);
        var changed = accesses.Where(a => a.IsWrite).Select(a =>
            (a.Partition, a.Key is null ? null : Convert.ToHexString(a.Key))).Distinct().ToList();
        if (kind.IsReadOnly())
            Assert.Empty(changed);
        else if (!kind.Has(CommandTraits.ChangesSeveral))
            Assert.True(changed.Count <= 1 && changed.All(c => c.Item2 is not null),
                $"{kind} changes several records: give it the trait ChangesSeveral");
    }

    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_write_touches_no_more_bytes_than_its_cost(CommandKind kind)
    {
        if (kind.IsReadOnly())
            return;
        var sample = CommandSample.All[kind];
        using var group = CommandSample.CreateGroup();
        sample.Before?.Invoke(group);
        var cost = CommandCost.Of(sample.Encoded(), group.State) + group.Machine.CostOfEndedTransactions(sample.Encoded());
        sample.RunCommand(group);
        // A record is read and written again. Keys and short records are not counted.
        Assert.True(group.Machine.TouchedBytes <= (2 * cost) + 1_000,
            $"{kind} touches {group.Machine.TouchedBytes} bytes, but its cost is {cost}: set EstimateCost in its definition");
    }

    /// <summary>The state machine halts if a key changes while a transaction holds it.</summary>
    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_command_that_ignores_transactions_leaves_their_keys_alone(CommandKind kind)
    {
        if (!kind.Has(CommandTraits.IgnoresTransactions) || kind.IsReadOnly())
            return;
        using var group = CommandSample.CreateGroup();
        Prepare(group, AppendTo("text"), AppendTo("number"), AppendTo("expires"));
        var records = RecordsOf(group);
        CommandSample.All[kind].Run(group);
        Assert.Equal(records, RecordsOf(group));
    }

    [Theory]
    [MemberData(nameof(PartsOfBatches))]
    public void A_command_of_a_batch_works_in_a_transaction_over_several_partitions(CommandKind kind)
    {
        var sample = CommandSample.All[kind];
        using var alone = CreateBothPartitions(sample);
        Assert.Equal(ResultStatus.Ok, new CommandResult(alone.Apply(into =>
            GroupBatchCommand.Encode(into, CommandSample.BothPartitions(sample.Encode)))).Status);
        if (CommandTable.ReadKeys(kind, sample.Encoded().AsSpan(CommandEnvelope.Size)).IsEmpty)
            return;
        using var group = CreateBothPartitions(sample);
        Prepare(group, sample.Encode);
        group.Partition = 0;
        group.Apply(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, Vote(group), TransactionEnding.Committed);
        });
        Assert.Equal(RecordsOf(alone), RecordsOf(group));
    }

    [Fact]
    public void An_unknown_kind_has_no_definition_and_no_traits()
    {
        Assert.Null(CommandTable.Find((CommandKind)254));
        Assert.False(((CommandKind)254).Has((CommandTraits)~0));
    }

    private static (CommandSample Sample, List<(uint Partition, byte[]? Key, bool IsWrite)> Accesses, byte[] Result) Run(CommandKind kind)
    {
        var accesses = new List<(uint, byte[]?, bool)>();
        InterposedState? state = null;
        using var group = CommandSample.CreateGroup(inner => state = new InterposedState(inner));
        var sample = CommandSample.All[kind];
        sample.Before?.Invoke(group);
        state!.OnAccess = (space, key, isWrite) => accesses.Add((space.Partition, key, isWrite));
        return (sample, accesses, sample.RunCommand(group));
    }

    private static CommandDriver CreateBothPartitions(CommandSample sample)
    {
        var group = CommandSample.CreateGroup();
        foreach (var partition in new[] { CommandSample.OtherPartition, CommandSample.Partition })
        {
            group.Partition = partition;
            sample.Before?.Invoke(group);
        }

        return group;
    }

    private static VoteId Vote(CommandDriver group) => new(group.State.Group, CommandSample.Session, 50);

    private static Action<PooledBuffer> AppendTo(string key) => into => AppendCommand.Encode(into, Encoding.UTF8.GetBytes(key), "more"u8);

    /// <summary>Prepares a transaction that runs commands in both partitions.</summary>
    private static void Prepare(CommandDriver group, params Action<PooledBuffer>[] commands)
    {
        var vote = Vote(group);
        var result = group.Apply(
            into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, CommandSample.BothPartitions(commands)),
            vote.Session, vote.Sequence);
        Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
    }

    /// <summary>Keys and values of both partitions, without locks.</summary>
    private static List<string> RecordsOf(CommandDriver group)
    {
        var records = new List<string>();
        foreach (var partition in new[] { CommandSample.Partition, CommandSample.OtherPartition })
        {
            var space = new Space(partition, Keyspace.User);
            var (from, key, exclusive) = (new PooledBuffer(), new PooledBuffer(), false);
            for (; group.State.TryGetNextKey(space, from.Span, exclusive, key); (from, key, exclusive) = (key, from, true))
            {
                using var value = new PooledBuffer();
                group.State.Read(space, key.Span, value, out var header);
                if (header.Kind != ValueKind.Lock)
                    records.Add($"{partition} {Encoding.UTF8.GetString(key.Span)} {header.Kind} {Convert.ToHexString(value.Span)} {header.ExpireAt}");
            }
        }

        return records;
    }
}
