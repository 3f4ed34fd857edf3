using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands of the application, with the code of <see cref="TestCommands"/>.</summary>
public sealed class CustomCommandTests : IDisposable
{
    private readonly CommandDriver _driver = new();

    public CustomCommandTests()
    {
        _driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _driver.Apply(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.At(50_000)));
        _driver.Apply(into => PutCommand.Encode(into, "text"u8, "x"u8));
    }

    public void Dispose() => _driver.Dispose();

    [Fact]
    public void A_command_changes_all_its_keys_and_replies()
    {
        Assert.Equal((ResultStatus.Ok, "12"), Execute("append", "2", "a", "b"));
        Assert.Equal(("12", "2"), (Read("a"), Read("b")));
        // The key keeps its expiry, because the code asks for that.
        _driver.Time = 50_001;
        Assert.Equal((ResultStatus.Ok, "3"), Execute("append", "3", "a"));
    }

    [Theory]
    [InlineData("refuse", ResultStatus.Refused, "no")]
    [InlineData("throw", ResultStatus.CodeFailed, "FormatException")]
    [InlineData("stray", ResultStatus.CodeFailed, "ArgumentOutOfRangeException")]
    public void A_call_that_is_refused_or_fails_changes_nothing(string command, ResultStatus status, string body)
    {
        var before = _driver.Records();
        Assert.Equal((status, body), Execute(command, "2", "a", "b"));
        Assert.Equal(before, _driver.Records());
        // The group goes on.
        Assert.Equal((ResultStatus.Ok, "12"), Execute("append", "2", "a"));
    }

    [Fact]
    public void A_key_with_another_kind_of_value_refuses_the_whole_call()
    {
        _driver.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 60_000, wait: false));
        var before = _driver.Records();
        Assert.Equal(ResultStatus.WrongKind, Execute("append", "2", "a", "lock").Status);
        Assert.Equal(ResultStatus.NotAnInteger, Execute("count", "", "text").Status);
        Assert.Equal(before, _driver.Records());
        Assert.Equal(ResultStatus.Ok, Execute("count", "", "a").Status);
        Assert.Equal("2", Read("a"));
    }

    [Fact]
    public void A_write_above_the_quota_or_behind_a_guard_refuses_the_whole_call()
    {
        _driver.Partition = 5;
        _driver.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 1)));
        Assert.Equal(ResultStatus.QuotaExceeded, Execute("append", "2", "c", "d").Status);
        Assert.Null(Read("c"));
        Assert.Equal(ResultStatus.Ok, Execute("append", "2", "c").Status);
        _driver.Apply(into => SetPartitionCommand.Encode(into, default));
        _driver.Apply(into => SetGuardCommand.Encode(into, "guarded/"u8, "lock"u8));
        Assert.Equal(ResultStatus.StaleToken, Execute("append", "2", "c", "guarded/x").Status);
        Assert.Equal("2", Read("c"));
    }

    [Fact]
    public void A_value_above_the_ceiling_refuses_the_call()
    {
        Assert.Equal(ResultStatus.TooLarge, Execute("append", new string('x', CommandLimits.ValueCeiling), "a").Status);
        Assert.Equal("1", Read("a"));
    }

    [Theory]
    [InlineData("append", "12", "5")]
    [InlineData("refuse", "1", null)]
    [InlineData("throw", "1", null)]
    public void A_command_that_fails_in_a_batch_undoes_the_whole_batch(string command, string a, string? b)
    {
        var result = _driver.Apply(into =>
        {
            var batch = new BatchBuilder(into);
            using var part = new PooledBuffer();
            PutCommand.Encode(part, "b"u8, "5"u8);
            batch.Add(part.Span);
            part.Clear();
            TestCommands.Encode(part, command, "2", "a");
            batch.Add(part.Span);
        });
        Assert.Equal(b is not null, new CommandResult(result).Status == ResultStatus.Ok);
        Assert.Equal((a, b), (Read("a"), Read("b")));
    }

    [Fact]
    public void A_repeated_call_takes_effect_once_also_after_a_snapshot()
    {
        var session = _driver.OpenSession();
        var first = _driver.Apply(into => TestCommands.Encode(into, "append", "2", "a"), session, 1);
        _driver.MoveBySnapshot();
        Assert.Equal(first, _driver.Apply(into => TestCommands.Encode(into, "append", "2", "a"), session, 1));
        Assert.Equal("12", Read("a"));
    }

    [Fact]
    public void A_group_below_the_feature_level_refuses_a_call()
    {
        using var earlier = new CommandDriver();
        earlier.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Of(CommandKind.Custom) - 1));
        Assert.Equal(ResultStatus.Malformed, new CommandResult(earlier.Apply(into => TestCommands.Encode(into, "append", "2", "a"))).Status);
    }

    [Fact]
    public void A_call_without_a_key_is_malformed() => Assert.Equal(ResultStatus.Malformed, Execute("append", "2").Status);

    /// <summary>The other replicas may have applied the entry.</summary>
    [Fact]
    public void A_replica_without_the_command_stops_before_the_entry_and_continues_with_a_program_that_has_it()
    {
        using var store = new MemoryStateStore();
        using var result = new PooledBuffer();
        using (var machine = new StateMachine(store.Open(1)))
        {
            Apply(machine, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current), result);
            var defect = Assert.Throws<ApplyDefectException>(() => Apply(machine, into => TestCommands.Encode(into, "append\n", "2", "a"), result));
            Assert.True(defect.IsRolledBack);
            Assert.IsType<UnknownCommandException>(defect.InnerException);
            Assert.Contains("command append\uFFFD, which this program does not have", defect.Message, StringComparison.Ordinal);
            Assert.Equal(1UL, machine.Applied.Index);
            machine.Save();
        }

        using var later = new StateMachine(store.Open(1), customCommands: TestCommands.All);
        Apply(later, into => TestCommands.Encode(into, "append", "2", "a"), result);
        Assert.Equal(ResultStatus.Ok, new CommandResult(result.Span).Status);
    }

    /// <summary>Another replica may have had enough memory, so the entry has no result here. Only the group halts.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_call_without_enough_memory_is_a_defect_of_the_entry_and_not_of_the_node(bool isWrapped)
    {
        using var store = new MemoryStateStore();
        using var result = new PooledBuffer();
        var code = new Dictionary<string, CustomCode>
        {
            ["allocate"] = (call, argument) =>
            {
                call.Write(0, argument, Expiry.Keep);
                // A sort wraps the exceptions of its comparison.
                if (isWrapped)
                    Array.Sort([int.MaxValue, int.MaxValue], static (length, _) => GC.AllocateArray<byte>(length).Length);
                call.Reply(new byte[int.MaxValue]);
            },
        };
        var state = store.Open(1);
        using var machine = new StateMachine(state, customCommands: code);
        Apply(machine, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current), result);
        var defect = Assert.Throws<ApplyDefectException>(() => Apply(machine, into => TestCommands.Encode(into, "allocate", "2", "a"), result));
        Assert.True(defect.IsRolledBack);
        Assert.IsType<CustomCodeMemoryException>(defect.InnerException);
        Assert.False(state.TryGetHeader(Keyspace.User, "a"u8, out _));
    }

    /// <summary>For example nodes with two versions of the code during a rolling update.</summary>
    [Theory]
    [InlineData(3, false)]
    [InlineData(2, true)]
    public void Replicas_on_which_a_call_wrote_different_values_have_different_hashes_from_level_3_on(int level, bool areEqual)
    {
        using var result = new PooledBuffer();
        var marks = new[] { "1", "2" }.Select(value =>
        {
            using var store = new MemoryStateStore();
            var code = new Dictionary<string, CustomCode> { ["price"] = (call, _) => call.Write(0, Encoding.UTF8.GetBytes(value), Expiry.Keep) };
            using var machine = new StateMachine(store.Open(1), customCommands: code);
            Apply(machine, into => SetFeatureLevelCommand.Encode(into, level), result);
            Apply(machine, into => TestCommands.Encode(into, "price", "", "a"), result);
            return machine.PresentState;
        }).ToList();
        Assert.Equal(areEqual, marks[0] == marks[1]);
    }

    /// <summary>The states are equal, so no replica must halt.</summary>
    [Fact]
    public void What_a_failed_call_wrote_before_does_not_change_the_hash()
    {
        using var result = new PooledBuffer();
        var marks = new[] { "1", "2" }.Select(value =>
        {
            using var store = new MemoryStateStore();
            var code = new Dictionary<string, CustomCode>
            {
                ["price"] = (call, _) =>
                {
                    call.Write(0, Encoding.UTF8.GetBytes(value), Expiry.Keep);
                    throw new InvalidOperationException();
                },
            };
            using var machine = new StateMachine(store.Open(1), customCommands: code);
            Apply(machine, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current), result);
            Apply(machine, into => TestCommands.Encode(into, "price", "", "a"), result);
            return machine.PresentState;
        }).ToList();
        Assert.Equal(marks[0], marks[1]);
    }

    /// <summary>Otherwise a replica with a defective disk would continue with another state than the others.</summary>
    [Theory]
    [InlineData("append")]
    [InlineData("hide")]
    public void The_code_cannot_hide_an_error_of_the_store(string command)
    {
        using var store = new MemoryStateStore();
        var state = new InterposedState(store.Open(1)) { Poison = "poison"u8.ToArray() };
        using var machine = new StateMachine(state, customCommands: TestCommands.All);
        using var result = new PooledBuffer();
        Apply(machine, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current), result);
        var defect = Assert.Throws<ApplyDefectException>(
            () => Apply(machine, into => TestCommands.Encode(into, command, "2", "a", "poison"), result));
        Assert.True(defect.IsRolledBack);
        Assert.False(state.TryGetHeader(Keyspace.User, "a"u8, out _));
    }

    private static void Apply(StateMachine machine, Action<PooledBuffer> encode, PooledBuffer result)
    {
        using var command = new PooledBuffer();
        encode(command);
        machine.Apply(new AppliedPosition(machine.Applied.Index + 1, 1, 0), 1_000, command.Span, result);
    }

    private (ResultStatus Status, string Body) Execute(string command, string argument, params string[] keys)
    {
        var result = new CommandResult(_driver.Apply(into => TestCommands.Encode(into, command, argument, keys)));
        return (result.Status, Encoding.UTF8.GetString(result.Body));
    }

    private string? Read(string key)
    {
        var result = new CommandResult(_driver.Query(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key))));
        return result.Status == ResultStatus.NotFound ? null : Encoding.UTF8.GetString(result.Value);
    }
}
