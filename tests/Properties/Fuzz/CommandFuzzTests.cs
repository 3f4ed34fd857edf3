using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Fuzz;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

/// <summary>Log entries, queries and results. Every replica refuses an invalid entry with the same result and continues.</summary>
public class CommandFuzzTests
{
    private const ulong Session = 1;

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Entries_and_queries_are_answered() => Fuzzer.Run(
        new FuzzTarget { Corpus = Commands(300), Read = Apply, FixedBytes = 32 << 20 },
        16_000);

    [Fact]
    public void Results_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget { Corpus = Results(300), Read = ReadResult, Refusals = [typeof(InvalidDataException)] },
        24_000);

    private static bool Apply(byte[] command)
    {
        // A SETRANGE with a gap of many MiB is valid but slow.
        if (command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command) is CommandKind.SetRange or CommandKind.Batch
            && HasLargeNumber(command))
            return false;
        using var store = new MemoryStateStore();
        using var machine = new StateMachine(store.Open(1), customCommands: TestCommands.All);
        using var result = new PooledBuffer();
        Prepare(machine, result);
        try
        {
            machine.Apply(new AppliedPosition(8, 1, 0), 2_000, command, result);
        }
        catch (ApplyDefectException e) when (e.InnerException is UnknownCommandException)
        {
            // A custom command with a changed name. Its group waits for a program that has it.
            return false;
        }

        Assert.True(result.Length >= CommandResult.HeadSize);
        var status = new CommandResult(result.Span).Status;
        machine.Query(command, result);
        Assert.True(result.Length >= CommandResult.HeadSize);
        // The state after the entry can be saved and loaded.
        machine.Save();
        machine.Reload();
        machine.Apply(new AppliedPosition(9, 1, 0), 3_000, command, result);
        Assert.Null(CollectionCheck.FindProblem(machine.State, 0, machine.IsServed(0)));
        return status == ResultStatus.Ok;
    }

    private static void Prepare(StateMachine machine, PooledBuffer result)
    {
        using var command = new PooledBuffer();
        OpenSessionCommand.Encode(command);
        machine.Apply(new AppliedPosition(1, 1, 0), 1_000, command.Span, result);
        command.Clear();
        PutCommand.Encode(command, "k1"u8, "41"u8, PutCondition.None, 0, Expiry.None, false);
        machine.Apply(new AppliedPosition(2, 1, 0), 1_000, command.Span, result);
        command.Clear();
        PutCommand.Encode(command, "k2"u8, "a value"u8, PutCondition.None, 0, Expiry.At(1_500), false);
        machine.Apply(new AppliedPosition(3, 1, 0), 1_000, command.Span, result);
        command.Clear();
        SetFeatureLevelCommand.Encode(command, FeatureLevel.Current);
        machine.Apply(new AppliedPosition(4, 1, 0), 1_000, command.Span, result);
        // k3 is a small hash. k4 stays a large one when its long value is replaced.
        foreach (var (key, length) in new[] { ('3', 1), ('4', 1_024), ('4', 1) })
        {
            command.Clear();
            ElementPutCommand.Encode(command, ValueKind.Hash, [(byte)'k', (byte)key], "abc"u8, new byte[length]);
            ElementPutCommand.AddElement(command, "1"u8, "42"u8);
            machine.Apply(new AppliedPosition(machine.Applied.Index + 1, 1, 0), 1_000, command.Span, result);
        }
    }

    private static bool HasLargeNumber(ReadOnlySpan<byte> command)
    {
        for (var i = CommandEnvelope.Size; i + 8 <= command.Length; i++)
        {
            if (BinaryPrimitives.ReadUInt64LittleEndian(command[i..]) is > 1 << 16 and <= 16 << 20)
                return true;
        }

        return false;
    }

    private static bool ReadResult(byte[] bytes)
    {
        var result = new CommandResult(bytes);
        long read = result.Body.Length;
        switch (bytes.Sum(b => b) % 7)
        {
            case 0:
                var page = result.Scan;
                while (page.MoveNext())
                    read += page.Key.Length + page.Value.Length;
                break;
            case 1:
                var batch = result.Batch;
                while (batch.MoveNext())
                    read += batch.Current.Body.Length;
                break;
            case 2:
                read += result.Value.Length + result.ExpireAt;
                break;
            case 3:
                read += result.OldValue.Length + (long)result.CurrentRevision;
                break;
            case 4:
                for (var elements = new ElementList(new CollectionResult(result).Items); elements.MoveNext();)
                    read += elements.Name.Length + elements.Value.Length;
                break;
            case 5:
                for (var items = new ByteReader(new CollectionResult(result).Items); !items.AtEnd;)
                    read += ElementGetCommand.ReadValue(ref items, out var value) ? value.Length : 0;
                break;
            default:
                read += result.Number + (int)result.Outcome + (long)result.OutcomeRevision;
                break;
        }

        return read != long.MinValue;
    }

    private static List<byte[]> Commands(int count)
    {
        var commands = new List<byte[]>();
        var generator = new CommandGenerator(1) { UsesCurrentLevel = true };
        for (var i = 0; i < count; i++)
        {
            using var command = new PooledBuffer();
            if (i % 20 == 0)
                ResolveOutcomeCommand.Encode(command, Session, (ulong)i);
            else
                generator.Encode(command);
            if (i % 2 == 0)
                CommandEnvelope.SetIdentity(command.WritableSpan, Session, (ulong)(i / 2) + 1, (ulong)(i / 4));
            commands.Add(command.Span.ToArray());
        }

        return commands;
    }

    private static List<byte[]> Results(int count)
    {
        using var driver = new CommandDriver();
        driver.OpenSession();
        driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var results = new List<byte[]>();
        foreach (var command in Commands(count))
            results.Add([.. driver.ApplyRaw(command)]);
        return results;
    }
}
