using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>The parts of HyperLogLogs that the comparison with Redis does not reach.</summary>
public sealed class HyperLogLogCommandTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public HyperLogLogCommandTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
    }

    public void Dispose() => _group.Dispose();

    internal static Action<PooledBuffer> Merge(string target, string source) => into =>
    {
        HyperLogLogMergeCommand.Encode(into, Bytes(target));
        HyperLogLogMergeCommand.AddSource(into, Bytes(source));
    };

    [Theory]
    [InlineData(32, 20)]
    [InlineData(33, HyperLogLog.DenseSize)]
    [InlineData(HyperLogLog.MaxRank, HyperLogLog.DenseSize)]
    public void A_rank_above_32_makes_the_value_dense(byte rank, int length)
    {
        _group.Run(Raise("h", 3, rank));
        var registers = new byte[HyperLogLog.RegisterCount];
        Assert.Equal(HyperLogLogProblem.None, HyperLogLog.MergeInto(registers, Read("h")));
        Assert.Equal((length, rank, rank), (Read("h").Length, registers[3], (byte)registers.Sum(r => r)));
    }

    [Theory]
    [InlineData(HyperLogLog.RegisterCount, 1)]
    [InlineData(0, 0)]
    [InlineData(0, HyperLogLog.MaxRank + 1)]
    public void An_element_outside_of_the_registers_is_malformed(int index, byte rank) =>
        Assert.Equal(ResultStatus.Malformed, _group.Run(Raise("h", index, rank)).Status);

    [Fact]
    public void A_damaged_value_is_refused_unchanged_or_used()
    {
        _group.Run(Add("sound", 0, 40));
        var (sound, random, outcomes) = (Read("sound"), new Random(1), new HashSet<string>());
        for (var i = 0; i < 500; i++)
        {
            var damaged = sound[..(random.Next(3) == 0 ? random.Next(sound.Length) + 1 : sound.Length)];
            damaged[random.Next(damaged.Length)] = (byte)random.Next(256);
            _group.Apply(into => PutCommand.Encode(into, "h"u8, damaged));
            var command = new[] { Add("h", i, 5), Raise("h", i, 40), Merge("h", "sound"), Merge("sound", "h") }[i % 4];
            var result = new CommandResult(_group.Apply(command));
            outcomes.Add(result.Status == ResultStatus.WrongKind ? $"{(HyperLogLogProblem)result.Body[0]}" : $"{result.Status}");
            if (result.Status != ResultStatus.Ok)
                Assert.Equal(damaged, Read("h"));
        }

        Assert.Equal(["Corrupt", "Ok", "OtherValue"], outcomes.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void Repeated_elements_cost_one_search_each_and_the_estimate_covers_it()
    {
        var command = new CommandSample(into =>
        {
            HyperLogLogAddCommand.Encode(into, "h"u8);
            for (var i = 0; i < 50_000; i++)
                HyperLogLogAddCommand.AddElement(into, BitConverter.GetBytes(i % 1_000));
        });
        var cost = CommandCost.Of(command.Encoded(), _group.State);
        Assert.Equal(1, _group.Run(command.Encode).Number);
        Assert.InRange(_group.Machine.TouchedBytes, 500_000, cost);
    }

    [Fact]
    public void A_quota_or_a_guard_refuses_a_change()
    {
        _group.Run(Add("h", 0, 10));
        _group.Run(Add("dense", 0, 3_000));
        var before = Read("h");
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 0, MaxValueBytes: 5_000)));
        Assert.Equal(QuotaKind.ValueBytes, _group.Run(Add("h", 0, 3_000)).Quota);
        Assert.Equal(QuotaKind.ValueBytes, _group.Run(Merge("h", "dense")).Quota);
        _group.Run(into => SetGuardCommand.Encode(into, "h"u8, "lock"u8));
        Assert.Equal(ResultStatus.StaleToken, _group.Run(Add("h", 10, 1)).Status);
        Assert.Equal(ResultStatus.StaleToken, _group.Run(Merge("h", "absent")).Status);
        Assert.Equal(before, Read("h"));
    }

    private static Action<PooledBuffer> Add(string key, int first, int count) => into =>
    {
        HyperLogLogAddCommand.Encode(into, Bytes(key));
        foreach (var element in Enumerable.Range(first, count))
            HyperLogLogAddCommand.AddElement(into, BitConverter.GetBytes(element));
    };

    /// <summary>Encodes an element by its hash: one in four billion has a rank above 32.</summary>
    private static Action<PooledBuffer> Raise(string key, int index, byte rank) => into =>
    {
        HyperLogLogAddCommand.Encode(into, Bytes(key));
        into.Write([(byte)index, (byte)(index >> 8), rank]);
    };

    private byte[] Read(string key) => new CommandResult(_group.Query(into => GetCommand.Encode(into, Bytes(key)))).Value.ToArray();
}
