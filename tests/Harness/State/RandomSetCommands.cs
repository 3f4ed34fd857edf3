using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.State;

/// <summary>The commands of <see cref="CommandGenerator"/> for sets and HyperLogLogs.</summary>
internal static class RandomSetCommands
{
    public static void Encode(PooledBuffer into, Random random, Func<byte[]> key, Func<byte[]> value)
    {
        switch (random.Next(10))
        {
            case 0:
                SetPopCommand.Encode(into, key(), random.Next(3), random.NextInt64());
                break;
            case 1:
                SetMoveCommand.Encode(into, key(), key(), value());
                break;
            case 2:
                SetCombineCommand.Encode(into, (SetOperator)random.Next(3), random.Next(2));
                SetCombineCommand.AddKey(into, key());
                SetCombineCommand.AddKey(into, key());
                break;
            case 3:
                SetStoreCommand.Encode(into, (SetOperator)random.Next(3), key());
                SetStoreCommand.AddKey(into, key());
                SetStoreCommand.AddKey(into, key());
                break;
            case 4 or 5:
                HyperLogLogAddCommand.Encode(into, key());
                HyperLogLogAddCommand.AddElement(into, value());
                HyperLogLogAddCommand.AddElement(into, value());
                break;
            case 6:
                HyperLogLogMergeCommand.Encode(into, key());
                HyperLogLogMergeCommand.AddSource(into, key());
                break;
            default:
                // Every third of these sets becomes a large one.
                ElementPutCommand.Encode(into, ValueKind.Set, key(), random.Next(3) == 0 ? new byte[1_024] : value(), []);
                ElementPutCommand.AddElement(into, value(), []);
                break;
        }
    }
}
