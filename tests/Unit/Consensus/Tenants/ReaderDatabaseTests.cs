using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Consensus.Tenants.RouterFixture;

namespace RaftKv.Tests.Unit.Consensus.Tenants;

/// <summary>A reader's requests to databases that may be missing, step by step. See <see cref="Transact"/> for the notation of a batch.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ReaderDatabaseTests
{
    private readonly RouterFixture _node = new() { Record = null };
    private readonly ReaderDatabase _one, _two;

    public ReaderDatabaseTests() => (_one, _two) = (new(_node.Routers.Of("one"), _node), new(_node.Routers.Of("two"), _node));

    /// <summary>The only operation that waits for an answer.</summary>
    private Operation Next => Assert.Single(_node.Unanswered);

    [Theory]
    [InlineData("0:count 1:get 0:count 2:get 1:get")]
    [InlineData("0:unchanged 1:get")]
    [InlineData("1:unchanged 2:get 1:count")]
    [InlineData("1:unchanged 0:unchanged 1:unchanged 0:changed 1:get")]
    [InlineData("0:unchanged 1:unchanged 0:unchanged 2:changed 0:count")]
    [InlineData("0:unchanged 1:get 0:count 1:get 0:malformed")]
    [InlineData("1:unchanged 0:count 1:get 0:count 2:malformed")]
    public void A_transaction_has_the_result_that_it_would_have_if_all_databases_existed(string parts)
    {
        var request = Transact(parts);
        if (parts.Contains("0:", StringComparison.Ordinal))
            AnswerStoredPart();
        Assert.False(request.HasEnded);
        _node.AnswerReads();
        using var expected = new PooledBuffer();
        ScratchState.QueryEmpty(request.Command.Span, expected);
        AssertEnded(request, OperationStatus.Completed);
        Assert.Equal(expected.Span.ToArray(), request.Result.Span.ToArray());
    }

    [Fact]
    public void A_transaction_begins_again_if_a_database_appears_after_the_others_were_read()
    {
        var request = Transact("0:count 1:get");
        var stored = AnswerStoredPart();
        _node.Record = Whole;
        _node.AnswerReads();
        Assert.Same(request, Next);
        Assert.Equal((0, 0, 0), (request.Completions, stored.Command.Capacity, stored.Result.Capacity));
        _node.Answer(request);
        AssertEnded(request, OperationStatus.Completed);
    }

    [Fact]
    public void A_read_goes_to_a_database_that_the_node_did_not_know()
    {
        var request = Get("k"u8);
        _node.Record = Whole;
        _node.AnswerReads();
        Assert.Equal((0, new PartitionRoute(1, 7)), (request.Completions, Next.Route));
        _node.Answer(request);
        AssertEnded(request, OperationStatus.Completed);
    }

    [Theory]
    [InlineData(null)]
    [InlineData("0:count 1:get")]
    public void No_database_counts_as_empty_while_the_catalogue_does_not_answer(string? parts)
    {
        var request = parts is null ? Get("k"u8) : Transact(parts);
        if (parts is not null)
            AnswerStoredPart();
        Assert.Equal((OperationKind.Read, PartitionRoute.Catalogue, request.Deadline), (Next.Kind, Next.Route, Next.Deadline));
        TakeNext().Complete(OperationStatus.Unavailable, new(RefusalKind.NoLeader, "no leader"));
        AssertEnded(request, OperationStatus.Unavailable);
        Assert.Equal(RefusalKind.NoLeader, request.Refusal!.Kind);
    }

    [Fact]
    public void A_database_whose_record_cannot_be_read_does_not_count_as_empty()
    {
        var request = Get("k"u8);
        Next.Result.Write([(byte)ResultStatus.Ok, 1, .. new byte[16], .. "{"u8]);
        TakeNext().Complete(OperationStatus.Completed, null);
        AssertEnded(request, OperationStatus.Unavailable);
    }

    [Fact]
    public void The_limit_for_the_result_applies_in_the_existing_databases()
    {
        var request = Transact("0:unchanged 0:get 1:get", maxResultBytes: 4096);
        var stored = TakeNext();
        Assert.Equal(4096u, stored.Place.MaxResultBytes);
        stored.NeededBytes = 70_000;
        stored.Complete(OperationStatus.Deferred, null);
        AssertEnded(request, OperationStatus.Deferred);
        Assert.Equal((70_000, 0), (request.NeededBytes, stored.Command.Capacity));
    }

    [Fact]
    public void A_refusal_of_the_whole_batch_stays_as_it_is()
    {
        var request = Transact("1:get 0:get");
        byte[] refusal = [(byte)ResultStatus.LimitExceeded, .. new byte[8], (byte)CeilingKind.Result];
        Next.Result.Write(refusal);
        TakeNext().Complete(OperationStatus.Completed, null);
        _node.AnswerReads();
        AssertEnded(request, OperationStatus.Completed);
        Assert.Equal(refusal, request.Result.Span.ToArray());
    }

    [Fact]
    public void A_script_that_began_in_a_missing_database_ends_its_reservations_in_the_others()
    {
        Transact("1:get 0:get 1:end");
        Assert.True(CommandTable.HasCommand(Next.Command.Span, static (kind, _) => kind == CommandKind.EndReservation));
    }

    [Fact]
    public async Task A_long_command_does_not_run_on_the_thread_of_the_catalogue()
    {
        var request = Get(new byte[5000]);
        _node.AnswerReads();
        Assert.False(request.HasEnded);
        await Wait.UntilAsync(() => request.HasEnded);
        AssertEnded(request, OperationStatus.Completed);
        Assert.Equal(ResultStatus.NotFound, new CommandResult(request.Result.Span).Status);
    }

    [Fact]
    public void A_defect_costs_only_the_request()
    {
        var request = Transact("0:count 1:get");
        // The result is empty, which no group answers.
        TakeNext().Complete(OperationStatus.Completed, null);
        _node.AnswerReads();
        AssertEnded(request, OperationStatus.OutcomeUnknown);
        Assert.IsType<InvalidDataException>(request.Defect);
    }

    private void AssertEnded(Request request, OperationStatus status) =>
        Assert.Equal((status, 1, 0), (request.Status, request.Completions, _node.Unanswered.Count));

    private Operation TakeNext()
    {
        var next = Next;
        _node.Unanswered.Clear();
        return next;
    }

    /// <summary>Answers the batch for database 0, which has no keys. The catalogue must not have been asked before.</summary>
    private Operation AnswerStoredPart()
    {
        var stored = TakeNext();
        Assert.True(stored.IsTransaction);
        ScratchState.QueryEmpty(stored.Command.Span, stored.Result);
        stored.Complete(OperationStatus.Completed, null);
        return stored;
    }

    private Request Get(ReadOnlySpan<byte> key)
    {
        var request = new Request { Kind = OperationKind.Read, Deadline = 5_000_000_000 };
        GetCommand.Encode(request.Command, key);
        request.Address(_one, 0);
        _node.Submit(request);
        return request;
    }

    /// <summary>Submits a batch that fails with any of its parts. Each names its database, and its condition or command. Database 0 exists.</summary>
    private Request Transact(string parts, uint maxResultBytes = 0)
    {
        var request = new Request { Kind = OperationKind.Write, Deadline = 5_000_000_000, Place = ChainPlace.Alone(maxResultBytes) };
        var batch = new BatchBuilder(request.Command, allOrNothing: true);
        IKeyRouter[] databases = [_node.Keys, _one, _two];
        foreach (var name in parts.Split(' ').Select(part => part[2..]))
        {
            if (name is "unchanged" or "changed")
                batch.AddCondition("k"u8, name == "changed" ? 5UL : 0);
            else if (name == "end")
                batch.Add(CommandKind.EndReservation, new byte[8]);
            else
                batch.Add(name == "count" ? CommandKind.Count : CommandKind.Get, name == "get" ? "\0k"u8 : []);
        }

        request.AddressTransaction([.. parts.Split(' ').Select(part => databases[part[0] - '0'])]);
        _node.Submit(request);
        return request;
    }
}
