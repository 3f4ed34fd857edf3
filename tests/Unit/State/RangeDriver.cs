using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands for the tests of ranges in transactions, in partition 0.</summary>
internal static class RangeDriver
{
    public static Action<PooledBuffer> Require(string from, string end, params string[] keys) => Encode(default, from, end, keys);

    public static Action<PooledBuffer> ListChanges(string from, string end) => Encode(new RangeTerms { ListsChanges = true }, from, end, []);

    public static Action<PooledBuffer> Put(string key, Expiry expiry = default) =>
        into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), "v"u8, expiry: expiry);

    public static Action<PooledBuffer> Vote(params Action<PooledBuffer>[] commands) =>
        into => PrepareTransactionCommand.Encode(into, new VoteId(2, 3, 4), [], mayWait: false, 1_000, Parts(commands));

    public static Action<PooledBuffer> Commit(VoteId vote) => into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed);
    };

    public static Action<PooledBuffer> Batch(params Action<PooledBuffer>[] commands) => into =>
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        foreach (var encode in commands)
        {
            using var command = new PooledBuffer();
            encode(command);
            batch.Add(command.Span);
        }
    };

    public static (uint, ReadOnlyMemory<byte>)[] Parts(params Action<PooledBuffer>[] commands)
    {
        using var batch = new PooledBuffer();
        Batch(commands)(batch);
        return [(0, batch.Span[CommandEnvelope.Size..].ToArray())];
    }

    private static Action<PooledBuffer> Encode(RangeTerms terms, string from, string end, string[] keys) => into =>
    {
        using var expected = new ExpectedKeys();
        foreach (var key in keys)
            expected.Add(Encoding.UTF8.GetBytes(key), 0);
        RangeRequireCommand.Encode(into, terms, Encoding.UTF8.GetBytes(from), Encoding.UTF8.GetBytes(end), expected);
    };
}
