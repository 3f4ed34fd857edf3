using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Commands;

/// <summary>Announces the custom commands of this node's program in the catalogue, and reads those of the other members.</summary>
internal sealed class CommandsKeeper(CommandRegistry own, AnnouncedCommands announced, OpenNode node, Catalogue catalogue) : IKeeper
{
    private static readonly byte[] Key = "commands"u8.ToArray();
    private static readonly CommandsRecord None = new([]);

    private ulong Self => node.Directory.Identity.Number;

    public bool IsDue(KeeperRound round) => node.Own.Current.IsFinal && (round.HasCatalogueChanged || !announced.IsKnown);

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var (record, _) = await ReadAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        var stored = await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, ReadConsistency.Stale, cancellationToken)
            .ConfigureAwait(false);
        var members = stored?.Record ?? new MembersRecord(1, [], []);
        // A program without commands has to announce that if its node has joined with some.
        if (!record.Of(Self).SequenceEqual(own.Names) || !record.WithJoined(members.Members).Of(Self).SequenceEqual(own.Names))
            record = await AnnounceAsync(cancellationToken).ConfigureAwait(false);
        announced.Update(node, record, members);
    }

    private async Task<CommandsRecord> AnnounceAsync(CancellationToken cancellationToken)
    {
        return (await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<CommandsRecord> PrepareAsync(CatalogueUpdate update)
        {
            var (record, revision) = await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            // Former members need no entry. One that has just joined, and is not known here yet, announces its commands again.
            var others = record.Members.Where(m => m.Number != Self && node.Runtime.Members.Find(m.Number) is not null);
            var changed = record with { Members = [.. others, new MemberCommands(Self, [.. own.Names])] };
            update.Require(Key, revision).Put(Key, changed.Write());
            return changed;
        }
    }

    private async Task<(CommandsRecord Record, ulong Revision)> ReadAsync(ReadConsistency consistency, CancellationToken cancellationToken) =>
        await catalogue.ReadAsync(Key, CommandsRecord.Read, consistency, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Record, entry.Revision)
            : (None, 0);
}
