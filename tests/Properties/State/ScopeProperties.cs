using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.State;

/// <summary>
/// A leader delays commands on keys that a transaction holds. It reads the keys from the command's bytes, and a key that they do
/// not name would halt the group.
/// </summary>
public class ScopeProperties
{
    [SeededProperty(100)]
    public void A_command_changes_only_keys_that_its_bytes_name(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesCurrentLevel = true };
        using var driver = new CommandDriver();
        driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var scope = new CommandScope();
        var before = driver.Records();
        for (var i = 1UL; i <= 200; i++)
        {
            generator.Revision = i;
            using var command = new PooledBuffer();
            if (generator.Random.Next(3) == 0)
                EncodeLock(generator, command);
            else
                generator.Encode(command);
            driver.ApplyRaw(command.Span);
            var after = driver.Records();
            scope.Read(command.Span);
            // ExpireDue names no keys, and leaves held ones alone.
            if (scope.Partitions.Count == 0 && CommandEnvelope.Kind(command.Span) != CommandKind.ExpireDue)
            {
                foreach (var key in before.Except(after).Concat(after.Except(before)).Select(r => r.Key).Distinct())
                    Assert.True(scope.Keys.Contains(HeldKey.HashOf(CommandEnvelope.Partition(command.Span), Convert.FromHexString(key))),
                        $"{CommandEnvelope.Kind(command.Span)} changes key {key}, which it does not name");
            }

            before = after;
        }
    }

    /// <summary>
    /// Encodes a command on one of a few locks and owners. Tokens are mostly valid: revisions of recent grants.
    /// </summary>
    private static void EncodeLock(CommandGenerator generator, PooledBuffer into)
    {
        var random = generator.Random;
        var (name, owner, token) = (new[] { (byte)('a' + random.Next(2)) }, new[] { (byte)('x' + random.Next(2)) },
            generator.Revision - (ulong)Math.Min(random.Next(1, 6), (long)generator.Revision - 1));
        switch (random.Next(8))
        {
            case 0:
                RenewLockCommand.Encode(into, name, owner, 1_000);
                break;
            case 1:
                RenewLockCommand.Encode(into, name, token, 1_000);
                break;
            case 2:
                ReleaseLockCommand.Encode(into, name, owner, completely: random.Next(2) == 0);
                break;
            case 3:
                ReleaseLockCommand.Encode(into, name, token);
                break;
            case 4:
                ReleaseLockCommand.Encode(into, name, owner, token);
                break;
            default:
                AcquireLockCommand.Encode(into, name, owner, 1_000, wait: random.Next(2) == 0);
                break;
        }
    }
}
