using System.Diagnostics;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Commands;

/// <summary>
/// Announces the custom commands of this node's program in the catalogue, and knows those of the other members. Thread-safe, except
/// <see cref="Update"/>.
/// </summary>
/// <remarks>
/// Invariant: a call is sent only while all members have announced its command. Otherwise replicas without the command would halt:
/// <c>CustomCommandClusterTests</c>.
/// Invariant: a node that joins with the same commands stops no calls, also if it never starts: <c>CustomCommandJoinTests</c>.
/// </remarks>
internal sealed class AnnouncedCommands(
    CommandRegistry own, IOperationExecutor executor, Func<OpenNode?> node, TimeSpan timeout, CancellationToken stopping)
{
    private static readonly byte[] Key = "commands"u8.ToArray();
    private static readonly CommandsRecord None = new([]);

    /// <summary>Time for which the announcements of other nodes may be late after this node's, because all have just started.</summary>
    private static readonly TimeSpan StartTime = TimeSpan.FromSeconds(2);

    private readonly Tenant _catalogue = new(executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, timeout);
    private readonly BackgroundUpdate _update = new(stopping);
    private volatile Known? _known;
    private ulong _seen;
    private long _announcedAt;

    /// <summary>
    /// True if obstacles are likely to end soon: the cluster may still be starting, or this node has not read the commands of a new member.
    /// </summary>
    public bool IsIncomplete =>
        _known is not { } known || Stopwatch.GetElapsedTime(Volatile.Read(ref _announcedAt)) < StartTime
        || known.Members.Version < node()?.Runtime.Members.Version;

    /// <summary>Reads the announcements and writes this node's, if they have changed. Call it about once a second.</summary>
    public void Update()
    {
        if (_update.IsIdle && node() is { } open && open.Own.Current.IsFinal && (_known is null || open.Runtime.Meta.AppliedIndex != _seen))
            _update.Start(() => UpdateAsync(open));
    }

    /// <summary>Returns the reason why a command cannot be called now; null if all members can apply it.</summary>
    /// <exception cref="ArgumentException">This node does not have the command.</exception>
    public string? FindObstacle(string command)
    {
        if (!own.Contains(command))
            throw new ArgumentException(
                $"There is no command {PrintableText.Of(command)}. Add it to RaftKvOptions.Commands on every node.", nameof(command));
        if (node() is not { } open || _known is not { } known)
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

    private async Task UpdateAsync(OpenNode open)
    {
        // Read this first, so that entries during the update cause another one.
        var applied = open.Runtime.Meta.AppliedIndex;
        var stale = new ReadOptions { Consistency = ReadConsistency.Stale };
        var (record, _) = await ReadAsync(stale).ConfigureAwait(false);
        var members = await _catalogue.GetAsync(CatalogueKeys.Members, stale, stopping).ConfigureAwait(false) is { } entry
            ? entry.Read(MembersRecord.Read)
            : new MembersRecord(1, [], []);
        var self = open.Directory.Identity.Number;
        // A program without commands has to announce that if its node has joined with some.
        if (!record.Of(self).SequenceEqual(own.Names) || !record.WithJoined(members.Members).Of(self).SequenceEqual(own.Names))
            record = await AnnounceAsync(open).ConfigureAwait(false);
        if (_known is null)
            Volatile.Write(ref _announcedAt, Stopwatch.GetTimestamp());
        _known = new Known(record.WithJoined(members.Members), members);
        _seen = applied;
    }

    private async Task<CommandsRecord> AnnounceAsync(OpenNode open)
    {
        var self = open.Directory.Identity.Number;
        while (true)
        {
            var (record, revision) = await ReadAsync(new ReadOptions()).ConfigureAwait(false);
            // Former members need no entry. One that has just joined, and is not known here yet, announces its commands again.
            var others = record.Members.Where(m => m.Number != self && open.Runtime.Members.Find(m.Number) is not null);
            var announced = record with { Members = [.. others, new MemberCommands(self, [.. own.Names])] };
            if ((await _catalogue.CompareAndSetAsync(Key, revision, announced.Write(), cancellationToken: stopping).ConfigureAwait(false)).Succeeded)
                return announced;
        }
    }

    private async Task<(CommandsRecord Record, ulong Revision)> ReadAsync(ReadOptions options) =>
        await _catalogue.GetAsync(Key, options, stopping).ConfigureAwait(false) is { } entry
            ? (entry.Read(CommandsRecord.Read), entry.Revision)
            : (None, 0);

    /// <summary>The commands of the members, and the record of members that they were read with.</summary>
    private sealed record Known(CommandsRecord Commands, MembersRecord Members)
    {
        /// <summary>True if a member has joined with commands whose names no announcement has.</summary>
        public bool HasUnknownCommands(ulong member) =>
            Members.Members.Any(m => m.Number == member && m.CommandsHash != 0) && Commands.Members.All(m => m.Number != member);
    }
}
