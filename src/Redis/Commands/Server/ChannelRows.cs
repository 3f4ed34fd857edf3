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
        OnNode("unsubscribe", -1, Subscription, "pubsub", "Ends subscriptions to channels.", PubSubCommands.Unsubscribe) with
        {
            IsAllowedWhileSubscribed = true,
        },
        OnNode("punsubscribe", -1, Subscription, "pubsub", "Ends subscriptions to patterns.", PubSubCommands.Unsubscribe) with
        {
            IsAllowedWhileSubscribed = true,
        },
        OnNode("publish", 3, AlwaysFast, "pubsub", "Sends a message to the subscribers of a channel.", PubSubCommands.Publish) with
        {
            Encode = PubSubCommands.PublishInTransaction,
            AskNodes = PubSubCommands.PublishToNodes,
            AsksNodesWhen = PubSubCommands.AsksNodes,
            NeedsGroupWhen = static (_, _) => false,
            HasNoKeys = true,
            NeedsWriteAccess = true,
            IsSlowWhen = PubSubCommands.IsSlow,
        },
        Container("pubsub", "pubsub", "Describes the subscriptions on this node.",
        [
            Subcommand("pubsub|channels", -2, Always, "[<pattern>]", "Lists the channels that have subscribers.", PubSubCommands.ListChannels) with
            {
                IsSlow = true,
            },
            Subcommand("pubsub|numsub", -2, Always,
                "[<channel> ...]", "Counts the subscribers of channels, without patterns.", PubSubCommands.CountSubscribers) with
            {
                IsSlow = true,
            },
            Subcommand("pubsub|numpat", 2, Always, "", "Counts the patterns that have subscribers.", PubSubCommands.CountPatterns),
        ]) with { Flags = AlwaysFast },
    ];

    private static RespCommand Subscribe(string name, string summary) =>
        OnNode(name, -2, Subscription, "pubsub", summary, PubSubCommands.Subscribe) with
        {
            Encode = KeyEventCommands.Subscribe,
            NeedsGroupWhen = KeyEventCommands.HasKeyEventChannel,
            IsAllowedWhileSubscribed = true,
        };
}
