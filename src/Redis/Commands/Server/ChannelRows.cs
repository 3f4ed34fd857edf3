using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for channels.</summary>
internal static class ChannelRows
{
    public static RespCommand[] Create() =>
    [
        Subscribe("subscribe", "Subscribes to channels."),
        Subscribe("psubscribe", "Subscribes to all channels that match patterns."),
        OnNode("ssubscribe", -2, Subscription, "pubsub", "Subscribes to sharded channels.", PubSubCommands.Subscribe) with
        {
            IsAllowedWhileSubscribed = true,
        },
        Unsubscribe("unsubscribe", "Ends subscriptions to channels."),
        Unsubscribe("punsubscribe", "Ends subscriptions to patterns."),
        Unsubscribe("sunsubscribe", "Ends subscriptions to sharded channels."),
        Publish("publish", "Sends a message to the subscribers of a channel."),
        Publish("spublish", "Sends a message to the subscribers of a sharded channel."),
        Container("pubsub", "pubsub", "Describes the subscriptions on all nodes.",
        [
            Query("pubsub|channels", -2, "[<pattern>]", "Lists the channels that have subscribers."),
            Query("pubsub|numsub", -2, "[<channel> ...]", "Counts the subscribers of channels, without patterns."),
            Query("pubsub|numpat", 2, "", "Counts the patterns that have subscribers."),
            Query("pubsub|shardchannels", -2, "[<pattern>]", "Lists the sharded channels that have subscribers."),
            Query("pubsub|shardnumsub", -2, "[<channel> ...]", "Counts the subscribers of sharded channels."),
        ]) with { Flags = AlwaysFast },
    ];

    private static RespCommand Subscribe(string name, string summary) =>
        OnNode(name, -2, Subscription, "pubsub", summary, PubSubCommands.Subscribe) with
        {
            Encode = KeyEventCommands.Subscribe,
            NeedsGroupWhen = KeyEventCommands.HasKeyEventChannel,
            IsAllowedWhileSubscribed = true,
        };

    private static RespCommand Unsubscribe(string name, string summary) =>
        OnNode(name, -1, Subscription, "pubsub", summary, PubSubCommands.Unsubscribe) with { IsAllowedWhileSubscribed = true };

    private static RespCommand Publish(string name, string summary) =>
        OnNode(name, 3, AlwaysFast, "pubsub", summary, PubSubCommands.Publish) with
        {
            Encode = PubSubCommands.PublishInTransaction,
            AskNodes = PubSubCommands.PublishToNodes,
            AsksNodesWhen = PubSubCommands.AsksNodes,
            NeedsGroupWhen = static (_, _) => false,
            HasNoKeys = true,
            NeedsWriteAccess = true,
            IsSlowWhen = PubSubCommands.IsSlow,
        };

    private static RespCommand Query(string name, int arity, string usage, string summary) =>
        Subcommand(name, arity, Always, usage, summary, PubSubQueries.Write) with
        {
            AskNodes = PubSubQueries.AskNodes,
            AsksNodesWhen = static (session, _) => session.Server.Channels.Nodes.HasPeers,
            IsSlow = true,
        };
}
