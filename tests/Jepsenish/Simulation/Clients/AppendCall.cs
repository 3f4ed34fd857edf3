using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Hosting.Commands;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>A custom command that appends to a value, like APPEND, and its calls.</summary>
internal static class AppendCall
{
    public const string Name = "append";

    /// <summary>The command, as the simulated nodes register it.</summary>
    public static CommandRegistry Registry { get; } = CreateRegistry();

    /// <summary>True if the cluster of a node accepts custom commands.</summary>
    public static bool IsPossible(Process process) => process.Node.Runtime.FeatureLevel >= FeatureLevel.Of(CommandKind.Custom);

    /// <summary>Appends to a key through a node, and returns the outcome.</summary>
    public static async Task<EventType> RunAsync(Client client, Process process, string key, string value)
    {
        var keys = process.KeysOf(client.Group);
        var hash = keys.HashOf(Encoding.UTF8.GetBytes(key));
        client.Cluster.Story.Tell(client, () => $"calls {Name} {key} {value}");
        var operation = await SimulatedOperation.RunAsync(
            client.Cluster, process, o => o.Address(keys, hash), OperationKind.Write, into => Encode(into, key, value));
        var outcome = operation switch
        {
            { Status: OperationStatus.Completed } when operation.Result.Span[0] == (byte)ResultStatus.Ok => EventType.Ok,
            { Status: OperationStatus.Unavailable } => EventType.Fail,
            _ => EventType.Info,
        };
        client.Cluster.Story.Tell(client, () => $"-> {outcome}");
        client.Cluster.History.Count("custom command", outcome);
        return outcome;
    }

    /// <summary>Encodes a call.</summary>
    public static void Encode(Engine.Buffers.PooledBuffer into, string key, string value) =>
        CustomCommand.Encode(into, Encoding.UTF8.GetBytes(Name), [Encoding.UTF8.GetBytes(key)], Encoding.UTF8.GetBytes(value));

    private static CommandRegistry CreateRegistry()
    {
        var registry = new CommandRegistry();
        registry.Add(Name, static context => context.Key(0).Put($"{context.Key(0).Get()?.Text}{Encoding.UTF8.GetString(context.Argument)}"));
        return registry;
    }
}
