using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.State;

/// <summary>Steps of commands on strings and on large hashes, sets and sorted sets. Only the resizing of an index allocates.</summary>
public sealed class CommandStepTests
{
    private const int Rounds = 1_000;

    [Theory]
    [InlineData("SET", "SET", 0, 1, 1, 0, 0)]
    [InlineData("SET", "SET", Rounds, 1, 1, 1, 80)]
    [InlineData("SET EX", "SET KEEPTTL", 0, 1, 1, 0, 0)]
    [InlineData("HSET", "HSET", 0, 1, 2, 0, 0)]
    [InlineData("HSET", "HSET", Rounds, 1, 3, 1, 80)]
    [InlineData("HSET", "HGET", 0, 1, 0, 0, 0)]
    [InlineData("SADD", "SADD", 0, 1, 0, 0, 0)]
    [InlineData("SADD", "SADD", Rounds, 1, 3, 1, 80)]
    [InlineData("SADD", "SREM", 0, 1, 3, 1, 35)]
    [InlineData("ZADD", "ZADD", Rounds, 2, 4, 2, 215)]
    [InlineData("ZADD", "ZINCRBY", 0, 3, 4, 2, 100)]
    [InlineData("ZADD", "ZRANGE", 0, 0, 0, 5, 0)]
    public void A_command_takes_few_steps(string fill, string command, int first, double reads, double writes, double descents, double bytes)
    {
        using var counter = new StepCounter();
        for (var i = -Rounds; i < Rounds; i++)
            Run(counter, fill, i);
        Run(counter, command, -1);
        var steps = counter.Count(Rounds, i => Run(counter, command, first + (i * 307 % Rounds)));
        // Now and then, two keys share a place among the recent ones, a leaf is split, or the pool lacks a small array.
        steps.AssertAtMost(reads + 0.2, writes, descents + 0.2, bytes + 1);
    }

    [Theory]
    [InlineData(1, 0.05)]
    [InlineData(307, 1)]
    public void A_new_key_of_a_batch_takes_one_search_and_one_descent_unless_the_keys_ascend(int stride, double searches)
    {
        const int Keys = 1_000, Batches = 5;
        using var counter = new StepCounter();
        using var put = new PooledBuffer();
        counter.Store.DirectoryLevel = () => FeatureLevel.Current;
        counter.Store.ReclaimSpace();
        var steps = counter.Count(Batches, round => counter.Apply(into =>
        {
            var batch = new BatchBuilder(into, allOrNothing: true);
            for (var i = round * Keys; i < (round + 1) * Keys; i++)
            {
                put.Clear();
                PutCommand.Encode(put, Key(i * stride % (Keys * Batches)), "value"u8);
                batch.Add(put.Span);
            }
        }));
        steps.AssertAtMost(searches * Keys, Keys, (searches + 0.05) * Keys, 200 * Keys);
        Assert.Equal(Keys * Batches, counter.Machine.State.Count(Keyspace.User));
    }

    private static void Run(StepCounter counter, string command, int number)
    {
        var name = Key(Rounds + number);
        _ = command switch
        {
            "SET" => counter.Apply(into => PutCommand.Encode(into, name, name)),
            "SET EX" => counter.Apply(into => PutCommand.Encode(into, name, name, expiry: Expiry.At(1_000_000))),
            "SET KEEPTTL" => counter.Apply(into => PutCommand.Encode(into, name, name, expiry: Expiry.Keep)),
            "HSET" => counter.Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "k"u8, name, name)),
            "SADD" => counter.Apply(into => ElementPutCommand.Encode(into, ValueKind.Set, "k"u8, name, [])),
            "SREM" => counter.Apply(into => ElementRemoveCommand.Encode(into, ValueKind.Set, "k"u8, name)),
            "ZADD" => counter.Apply(into => SortedSetAddCommand.Encode(into, "k"u8, name, number)),
            "ZINCRBY" => counter.Apply(into => SortedSetAddCommand.Encode(into, "k"u8, name, 100, SortedSetAddOptions.Increment)),
            "ZRANGE" => counter.Query(into => SortedSetRangeCommand.Encode(into, "k"u8, MemberRange.All.Limit(number + 1, 10))),
            _ => counter.Query(into =>
            {
                ElementGetCommand.Encode(into, ValueKind.Hash, "k"u8);
                into.WriteBytes(name);
            }),
        };
    }
}
