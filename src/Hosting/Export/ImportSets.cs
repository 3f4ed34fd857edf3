using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Export;

/// <summary>The record sets of a tenant, as an import has last listed them. Not thread-safe.</summary>
/// <remarks>Invariant: a string is written through its set, or under the condition that this list is current (<c>ImportTests</c>).</remarks>
internal sealed class ImportSets(TenantClient client, CancellationToken cancellationToken)
{
    private static readonly KeyRange Definitions = KeyRange.Prefix(IndexLines.Root);

    // A guarded set need not have definitions.
    private readonly HashSet<string> _guarded = [];
    private List<RecordStore> _sets = [];

    /// <summary>The command that fails if a definition has changed since the listing; null while the feature level allows no indexes.</summary>
    public byte[]? Condition
    {
        get => client.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.RangeRequire) ? field : null;
        private set;
    }

    public static bool CanBeRecord(ImportPart part) => part.Head is { Kind: LineKind.Value, Database: 0 };

    /// <summary>Returns the set to which a part belongs; null for none.</summary>
    public RecordStore? Find(ImportPart part) => _sets.Count == 0 || !CanBeRecord(part) ? null
        : _sets.Where(set => part.Head.Key.AsSpan().StartsWith(set.Keys.PrefixBytes)).MaxBy(set => set.Keys.Prefix.Length);

    /// <summary>Adds a set whose guard has refused a write to the next listings. Returns false if it is known.</summary>
    public bool TryAddGuarded(string prefix) => RecordKeys.IsPrefix(prefix) && _guarded.Add(prefix);

    public async Task ListAsync() => _sets = await client.SendPageAsync(isLater: true, ReadAsync, null, cancellationToken).ConfigureAwait(false);

    private async ValueTask<List<RecordStore>> ReadAsync()
    {
        // A declared unique index must not be passed before its definition is stored.
        var prefixes = RecordSchemas.Of(client.Context).Declared.Where(set => set.Covers(client.Name)).Select(set => set.Keys.Prefix).ToHashSet();
        using var keys = new ExpectedKeys();
        await foreach (var (key, entry) in client.Scan(Definitions, default, cancellationToken).ConfigureAwait(false))
        {
            keys.Add(key.Span, entry.Revision);
            if (IndexLines.ReadSet(key.Span, entry.Value.Span) is (var prefix, { Indexes.Length: > 0 } or { Subscriptions: not null }))
                prefixes.Add(prefix);
        }

        using var command = new PooledBuffer();
        RangeRequireCommand.Encode(command, default, Definitions.From.Span, Definitions.End.Span, keys);
        Condition = command.Span.ToArray();
        return [.. prefixes.Union(_guarded).Select(prefix => new RecordStore(client, prefix))];
    }
}
