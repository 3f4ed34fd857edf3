using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>For each command of scripts, a rehearsal changes nothing, and its prediction is the only one that the commit accepts.</summary>
public sealed class RehearsalTests
{
    public static TheoryData<CommandKind> Kinds => [.. Enum.GetValues<CommandKind>().Where(ExpectedCommand.Allows)];

    [Theory]
    [MemberData(nameof(Kinds))]
    public void The_commit_accepts_only_the_rehearsed_result(CommandKind kind)
    {
        var sample = CommandSample.All[kind];
        using var group = CommandSample.CreateGroup();
        sample.Before?.Invoke(group);
        var hash = group.State.ComputeHash();
        var expected = Prediction.Read(group.Query(Rehearse(sample.Encode, group.Machine.Time)).AsSpan(^Prediction.Size..));
        Assert.Equal(hash, group.State.ComputeHash());
        Assert.Equal(ResultStatus.ConditionFailed, Commit(expected with { Digest = expected.Digest ^ 2 }));
        Assert.Equal(ResultStatus.Ok, Commit(expected));

        ResultStatus Commit(Prediction prediction) =>
            new CommandResult(group.Apply(into => new BatchBuilder(into).Add(Bytes(Expect(sample.Encode, prediction))))).Status;
    }

    internal static Action<PooledBuffer> Expect(Action<PooledBuffer> encode, Prediction prediction) =>
        into => ExpectedCommand.Encode(into, prediction, Bytes(encode));

    internal static Action<PooledBuffer> Rehearse(Action<PooledBuffer> encode, long time = 1) => into =>
    {
        var (command, keys) = (Bytes(encode), new List<byte[]>());
        foreach (var key in CommandTable.ReadKeys(CommandEnvelope.Kind(command), command.AsSpan(CommandEnvelope.Size)))
            keys.Add(key.ToArray());
        RehearsalCommand.Encode(into, time, keys);
        PreviewCommand.Add(into, command);
    };

    private static byte[] Bytes(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }
}
