using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.State;

public class CommandProperties
{
    [SeededProperty(60)]
    public void Malformed_bytes_change_nothing_and_never_throw(Seed seed)
    {
        var generator = new CommandGenerator(seed);
        var random = generator.Random;
        using var driver = new CommandDriver();
        var session = driver.OpenSession();
        for (var i = 0UL; i < 200; i++)
        {
            using var command = new PooledBuffer();
            generator.Encode(command);
            if (random.Next(2) == 0)
                CommandEnvelope.SetIdentity(command.WritableSpan, session, random.Next(20) == 0 ? (ulong)random.NextInt64() : i,
                    (ulong)random.Next(300));
            Damage(command, random);
            if (command.Length >= CommandEnvelope.Size && ReachesFar(CommandEnvelope.Kind(command.Span), command.Span[CommandEnvelope.Size..]))
                continue;
            var before = driver.Records();
            var result = new CommandResult(driver.ApplyRaw(command.Span));
            if (result.Status is ResultStatus.Malformed or ResultStatus.TooLarge or ResultStatus.Forgotten or ResultStatus.UnknownSession)
                Assert.Equal(before, driver.Records());
            driver.Machine.Query(command.Span, command);
        }
    }

    [SeededProperty(60)]
    public void Applying_each_command_of_a_session_twice_has_the_effect_of_applying_it_once(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesCurrentLevel = true };
        using var once = new CommandDriver();
        using var twice = new CommandDriver();
        foreach (var driver in new[] { once, twice })
            driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var session = once.OpenSession();
        twice.OpenSession();
        for (var i = 1UL; i <= 150; i++)
        {
            generator.Revision = i;
            Pass(generator, once, twice, i);
            using var command = new PooledBuffer();
            generator.Encode(command);
            CommandEnvelope.SetIdentity(command.WritableSpan, session, i, 0);
            var expected = once.ApplyRaw(command.Span);
            Assert.Equal(expected, twice.ApplyRaw(command.Span));
            // The retry has its own entry. The other machine applies a no-op instead.
            Assert.Equal(expected, twice.ApplyRaw(command.Span));
            once.Machine.ApplyEmpty(new AppliedPosition(once.Index + 1, 1, 0), once.Time);
        }
        Assert.Equal(once.Records(), twice.Records());
    }

    [SeededProperty(20)]
    public void Previews_change_neither_the_records_nor_later_results(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesCurrentLevel = true };
        using var asked = new CommandDriver();
        using var plain = new CommandDriver();
        foreach (var driver in new[] { asked, plain })
            driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        for (var i = 1UL; i <= 150; i++)
        {
            Pass(generator, asked, plain, i);
            Assert.NotEqual(ResultStatus.Malformed, new CommandResult(asked.Query(generator.EncodePreview)).Status);
            using var command = new PooledBuffer();
            generator.Encode(command);
            Assert.Equal(plain.ApplyRaw(command.Span), asked.ApplyRaw(command.Span));
            Assert.Equal(plain.Records(), asked.Records());
        }
    }

    [SeededProperty(150)]
    public void A_batch_has_the_same_effect_as_its_commands_one_by_one(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesRevisions = false };
        using var whole = new CommandDriver();
        using var single = new CommandDriver();
        for (var i = 0UL; i < 40; i++)
        {
            Pass(generator, whole, single, i);
            var commands = new List<byte[]>();
            using var command = new PooledBuffer();
            for (var left = generator.Random.Next(6); left > 0; left--)
            {
                command.Clear();
                generator.EncodeSimple(command);
                commands.Add(command.Span.ToArray());
            }
            var results = new CommandResult(whole.Apply(into =>
            {
                var batch = new BatchBuilder(into);
                commands.ForEach(bytes => batch.Add(bytes));
            })).Batch;
            foreach (var bytes in commands)
            {
                Assert.True(results.MoveNext());
                var expected = new CommandResult(single.ApplyRaw(bytes));
                var kind = CommandEnvelope.Kind(bytes);
                Assert.Equal((expected.Status, WithoutRevision(kind, expected)), (results.Current.Status, WithoutRevision(kind, results.Current)));
            }
            Assert.False(results.MoveNext());
            Assert.Equal(Contents(single), Contents(whole));
        }
    }

    [SeededProperty(100)]
    public void An_all_or_nothing_batch_does_all_or_nothing(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesCurrentLevel = true };
        using var driver = new CommandDriver();
        using var plain = new CommandDriver();
        foreach (var group in new[] { driver, plain })
            group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        for (var i = 0UL; i < 60; i++)
        {
            generator.Revision = i;
            Pass(generator, driver, plain, i);
            using var command = new PooledBuffer();
            generator.EncodeBatch(command, allOrNothing: true);
            var before = driver.Records();
            if (new CommandResult(driver.ApplyRaw(command.Span)).Status != ResultStatus.Ok)
            {
                Assert.Equal(before, driver.Records());
                plain.Machine.ApplyEmpty(new AppliedPosition(plain.Index + 1, 1, 0), plain.Time);
                continue;
            }
            // Without the flag the effect is the same.
            command.WritableSpan[CommandEnvelope.Size] = 0;
            plain.ApplyRaw(command.Span);
            Assert.Equal(plain.Records(), driver.Records());
        }
    }

    private static void Pass(CommandGenerator generator, CommandDriver a, CommandDriver b, ulong i)
    {
        if (i % 5 == 0)
            generator.Time += generator.Random.Next(30);
        a.Time = b.Time = generator.Time;
    }

    private static List<(string, string, long)> Contents(CommandDriver driver) =>
        driver.Records().ConvertAll(record => (record.Key, record.Value, record.Header.ExpireAt));

    // The revisions of earlier records differ between the machines, and only CompareAndSet returns them in its body.
    private static string WithoutRevision(CommandKind kind, CommandResult result) =>
        Convert.ToHexString(kind == CommandKind.CompareAndSet && result.Status == ResultStatus.ConditionFailed ? result.Body[8..] : result.Body);

    // Half a gigabyte of zeros is valid, but slows the test down.
    private static bool ReachesFar(CommandKind kind, ReadOnlySpan<byte> body)
    {
        if (kind == CommandKind.SetRange)
            return SetRangeCommand.TryRead(body, out var range) && range.Offset is > 10_000 and <= CommandLimits.ValueCeiling;
        if (kind != CommandKind.Batch || !BatchCommand.TryRead(body, out var batch))
            return false;
        var parts = batch.Parts;
        for (var i = 0u; i < batch.ConditionCount; i++)
            BatchCommand.TryReadCondition(ref parts, out _, out _);
        for (var i = 0u; i < batch.CommandCount; i++)
        {
            BatchCommand.TryReadCommand(ref parts, out var inner, out var innerBody);
            if (inner != CommandKind.Batch && ReachesFar(inner, innerBody))
                return true;
        }
        return false;
    }

    private static void Damage(PooledBuffer command, Random random)
    {
        switch (random.Next(6))
        {
            case 0:
                command.SetLength(random.Next(command.Length + 1));
                break;
            case 1:
                for (var flips = random.Next(1, 4); flips > 0; flips--)
                    command.WritableSpan[random.Next(command.Length)] ^= (byte)(1 << random.Next(8));
                break;
            case 2:
                var junk = new byte[random.Next(1, 20)];
                random.NextBytes(junk);
                command.Write(junk);
                break;
            case 3:
                random.NextBytes(command.WritableSpan[random.Next(command.Length)..]);
                break;
            case 4:
                command.WritableSpan[0] = (byte)random.Next(256);
                break;
        }
    }
}
