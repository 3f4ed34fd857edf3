using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Commands;

/// <summary>Announces the custom commands of this node's program in the catalogue, and reads those of the other members.</summary>
internal sealed class CommandsKeeper(CommandRegistry own, AnnouncedCommands announced, OpenNode node, TimeSpan timeout) : IKeeper
{
    private static readonly byte[] Key = "commands"u8.ToArray();
    private static readonly CommandsRecord None = new([]);

    private readonly Tenant _catalogue = new(node.Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, timeout);

    private ulong Self => node.Directory.Identity.Number;

    public bool IsDue(KeeperRound round) => node.Own.Current.IsFinal && (round.HasCatalogueChanged || !announced.IsKnown);

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var stale = new ReadOptions { Consistency = ReadConsistency.Stale };
        var (record, _) = await ReadAsync(stale, cancellationToken).ConfigureAwait(false);
        var members = await _catalogue.GetAsync(CatalogueKeys.Members, stale, cancellationToken).ConfigureAwait(false) is { } entry
            ? entry.Read(MembersRecord.Read)
            : new MembersRecord(1, [], []);
        // A program without commands has to announce that if its node has joined with some.
        if (!record.Of(Self).SequenceEqual(own.Names) || !record.WithJoined(members.Members).Of(Self).SequenceEqual(own.Names))
            record = await AnnounceAsync(cancellationToken).ConfigureAwait(false);
        announced.Update(node, record, members);
    }

    private async Task<CommandsRecord> AnnounceAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var (record, revision) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
            // Former members need no entry. One that has just joined, and is not known here yet, announces its commands again.
            var others = record.Members.Where(m => m.Number != Self && node.Runtime.Members.Find(m.Number) is not null);
            var changed = record with { Members = [.. others, new MemberCommands(Self, [.. own.Names])] };
            var result = await _catalogue.CompareAndSetAsync(Key, revision, changed.Write(), cancellationToken: cancellationToken)
                .ConfigureAwait(false);
            if (result.Succeeded)
                return changed;
        }
    }

    private async Task<(CommandsRecord Record, ulong Revision)> ReadAsync(ReadOptions options, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(Key, options, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Read(CommandsRecord.Read), entry.Revision)
            : (None, 0);
}
