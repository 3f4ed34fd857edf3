using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Commands;

/// <summary>The custom commands that the members have announced, as <see cref="CommandsKeeper"/> has last read them. Thread-safe.</summary>
/// <remarks>
/// Invariant: a call is sent only while all members have announced its command. Otherwise replicas without the command would halt:
/// <c>CustomCommandClusterTests</c>.
/// Invariant: a node that joins with the same commands stops no calls, also if it never starts: <c>CustomCommandJoinTests</c>.
/// </remarks>
internal sealed class AnnouncedCommands(CommandRegistry own, LevelGate gate) : IAnnouncedCommands
{
    /// <summary>Time for which the announcements of other nodes may be late after this node's, because all have just started.</summary>
    private static readonly TimeSpan StartTime = TimeSpan.FromSeconds(2);

    private volatile Known? _known;
    private volatile bool _isStarting = true;

    /// <summary>False until the first <see cref="Update"/>.</summary>
    public bool IsKnown => _known is not null;

    public bool IsIncomplete => _isStarting || _known is not { } known || known.Members.Version < known.Node.Runtime.Members.Version;

    /// <summary>Replaces the announcements by those that a node has read together with a record of members. One thread at a time.</summary>
    public void Update(OpenNode node, CommandsRecord commands, MembersRecord members)
    {
        if (_known is null)
            _ = EndStartAsync(ClientClock.Of(node.Runtime));
        _known = new Known(node, commands.WithJoined(members.Members), members);
        gate.Signal();
    }

    public string? FindObstacle(string command)
    {
        if (!own.Contains(command))
            throw new ArgumentException(
                $"There is no command {PrintableText.Of(command)}. Add it to RaftKvOptions.Commands on every node.", nameof(command));
        if (_known is not { Node: var open } known)
            return "this node has not read the commands of the other nodes yet";
        if (open.Runtime.FeatureLevel < FeatureLevel.Of(CommandKind.Custom))
            return $"the cluster has feature level {open.Runtime.FeatureLevel}, and custom commands need level "
                + $"{FeatureLevel.Of(CommandKind.Custom)}; "
                + UpgradeObstacle.Describe(open.Runtime, open.Directory.Identity.Number, FeatureLevel.Of(CommandKind.Custom));
        if (open.Runtime.Members.Members.FirstOrDefault(m => !known.Commands.Of(m.Number).Contains(command)) is not { } member)
            return null;
        return known.HasUnknownCommands(member.Number)
            ? $"node {member.Name} has joined with other commands than the members have, and has not announced them; start or remove that node"
            : $"the program of node {member.Name} does not have the command";
    }

    private async Task EndStartAsync(ClientClock clock)
    {
        await clock.DelayAsync(StartTime, CancellationToken.None).ConfigureAwait(false);
        _isStarting = false;
        gate.Signal();
    }

    private sealed record Known(OpenNode Node, CommandsRecord Commands, MembersRecord Members)
    {
        /// <summary>True if a member has joined with commands whose names no announcement has.</summary>
        public bool HasUnknownCommands(ulong member) =>
            Members.Members.Any(m => m.Number == member && m.CommandsHash != 0) && Commands.Members.All(m => m.Number != member);
    }
}
