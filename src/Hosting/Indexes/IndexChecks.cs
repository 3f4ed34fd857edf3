using System.Text;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Compares the values that an index gives to the records with those that a type reads. See docs/inside/indexes.md.</summary>
/// <remarks>Invariant: a check is stored before its walk, and each write that could falsify it removes it (<c>ChangedTypeTests</c>).</remarks>
internal static class IndexChecks
{
    private const int MaxChecks = 8, MaxWalks = 3;

    /// <summary>A result that cannot be stored lasts so many times as long as its comparison, and <see cref="ShortestTrust"/> more.</summary>
    private const int TrustPerWalk = 10;

    private static readonly TimeSpan ShortestTrust = TimeSpan.FromMilliseconds(250);

    /// <summary>Lets a ready index answer the store's type. Returns the reason if it cannot; null also if the index is gone.</summary>
    public static async Task<string?> CheckAsync(this RecordStore store, IndexDefinition index, CancellationToken cancellationToken)
    {
        if (store.Shape is not { } shape || shape.ViewOf(index).State == CheckState.Passed)
            return null;
        var steps = new IndexSteps(store, cancellationToken);
        try
        {
            return await store.CheckAndStoreAsync(steps, index, cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) is Obstacle.Full or Obstacle.Denied)
        {
            // A token that only reads, or that cannot pass a full quota, still needs its indexes.
            var began = store.Client.Clock.GetTimestamp();
            var (state, mismatch) = await store.CompareAsync(steps, index, repairsCase: false, cancellationToken).ConfigureAwait(false);
            // The result lives in the cached definitions, which a caller that stops waiting removes.
            var known = await store.ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false);
            var view = shape.ViewOf(known.Stored.FindSame(index) ?? index);
            (view.State, view.IsOutdated) = (state, false);
            if (state != CheckState.Pending && !view.Forms.All(form => form.TakesAll()))
                _ = store.EndTrustAsync(view, ShortestTrust + (TrustPerWalk * store.Client.Clock.GetElapsedTime(began)));
            return mismatch;
        }
    }

    /// <summary>True if an index needs no further work. A rebuild would make duplicates of the records that lack a unique property.</summary>
    public static bool IsSettledFor(this IndexDefinition index, RecordShape? shape) =>
        (shape?.ViewOf(index).State, index.Unique) is (null or CheckState.Passed, _) or (CheckState.Partial, true);

    /// <summary>Refuses a record that its own type would not find, and returns the definitions without the checks that the record ends.</summary>
    /// <exception cref="InvalidOperationException">An index would have another value than the record reads as.</exception>
    public static StoredIndexes Admit(this RecordStore store, StoredIndexes stored, ReadOnlyMemory<byte> record)
    {
        foreach (var index in stored.Indexes)
        {
            var view = store.Shape?.ViewOf(index);
            if (view is { AlwaysFits: false } && view.FindMismatch(record) is { } field)
                throw new InvalidOperationException($"The index {index.Name} of the records '{store.Keys.Prefix}' would not find this record, "
                    + $"because its JSON does not have at '{field}' the value that the property reads as. Let the type write and read the "
                    + "property under that name, or call RebuildIndexAsync if its default has changed. Nothing was changed.");
            if (view?.CanRevoke ?? index.Checks is { Length: > 0 })
                stored = store.Revoke(stored, index, record, view);
        }

        return stored;
    }

    /// <summary>Counts the records of a step that read as other values. With <paramref name="revokes"/>, their indexes stop answering.</summary>
    public static async Task<int> CountMismatchesAsync(this RecordStore store, TenantTransaction transaction, IndexStep step, bool revokes)
    {
        var (count, stored) = (0, step.Stored);
        foreach (var record in (await transaction.GetPlainAsync(step.Keys).ConfigureAwait(false)).OfType<Entry>())
        {
            var affected = Array.FindAll(stored.Indexes, index => index.IsReady && store.Shape?.ViewOf(index) is { } view
                && (view.MisreadField ?? view.FindMismatch(record.Value)) is not null);
            count += Math.Min(affected.Length, 1);
            foreach (var index in affected.Where(index => revokes && store.Shape!.ViewOf(index).State != CheckState.Pending))
                stored = stored.With(Replace(index, store.Shape!.ViewOf(index).Check, null));
        }

        if (stored != step.Stored)
            transaction.Put(store.Keys.Definitions, stored.ToBytes());
        return count;
    }

    private static async Task<string?> CheckAndStoreAsync(
        this RecordStore store, IndexSteps steps, IndexDefinition index, CancellationToken cancellationToken)
    {
        var shape = store.Shape!;
        for (var walks = 0; walks < MaxWalks; walks++)
        {
            var begun = await ChangeAsync((view, revision) => view.Check?.BeforeComparison(revision) ?? Create(view, revision))
                .ConfigureAwait(false);
            if (begun is null or { State: CheckState.Passed })
                return null;
            var (state, mismatch) = await store.CompareAsync(steps, index, index.IgnoreCase && !index.IsFolded, cancellationToken)
                .ConfigureAwait(false);
            var ended = await ChangeAsync((view, _) => view.Check?.AfterComparison(begun, state)).ConfigureAwait(false);
            if (ended?.State == CheckState.Passed)
                return null;
            if (mismatch is not null)
                return mismatch;
        }

        return $"cannot answer the type {shape.Type.Type.Name} while an import or another version of the type writes its properties differently";

        // A result that was not stored proves nothing about the writes since.
        static IndexCheck Create(TypedIndex view, ulong revision) =>
            view.CreateCheck(revision, view.State == CheckState.Presumed ? view.State : CheckState.Pending);

        Task<IndexCheck?> ChangeAsync(Func<TypedIndex, ulong, IndexCheck?> change) => steps.RetryAsync(() => store.ChangeAsync(async transaction =>
        {
            var known = await store.ReadIndexesAsync(transaction).ConfigureAwait(false);
            if (known.Stored.FindSame(index) is not { IsReady: true } current)
                return null;
            var view = shape.ViewOf(current);
            var next = change(view, known.Entry!.Value.Revision);
            if (view.Check is not null && next?.State is CheckState.Passed or CheckState.Partial)
                current = current with { IsFolded = current.IgnoreCase };
            if (next != view.Check)
                store.PutBeyondQuota(transaction, store.Keys.Definitions, known.Stored.With(Replace(current, view.Check, next)).ToBytes());
            return next;
        }, cancellationToken));
    }

    /// <summary>No writer can end a check that is not stored, so a later read repeats the comparison.</summary>
    private static async Task EndTrustAsync(this RecordStore store, TypedIndex view, TimeSpan after)
    {
        await store.Client.Clock.DelayAsync(after, store.Client.Context.Stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        (view.State, view.IsOutdated) = (view.State == CheckState.Passed ? CheckState.Presumed : view.State, true);
    }

    private static IndexDefinition Replace(IndexDefinition index, IndexCheck? old, IndexCheck? next) =>
        index with { Checks = [.. (index.Checks ?? []).Where(check => check != old).Append(next).OfType<IndexCheck>().TakeLast(MaxChecks)] };

    private static StoredIndexes Revoke(
        this RecordStore store, StoredIndexes stored, IndexDefinition index, ReadOnlyMemory<byte> record, TypedIndex? writer)
    {
        using var json = RecordKeys.TryParse(record);
        var (checks, reader) = (index.Checks!, store.Schemas.FindReader(store)?.ViewOf(index));
        IndexCheck[] kept = [.. checks.Select(Judge).OfType<IndexCheck>()];
        return Enumerable.SequenceEqual(kept, checks) ? stored : stored.With(index with { Checks = kept });

        IndexCheck? Judge(IndexCheck check) =>
            Holds(check, allowsDefaults: false) ? check : Holds(check, allowsDefaults: true) ? check.AfterDefault() : null;

        bool Holds(IndexCheck check, bool allowsDefaults) => json is null
            || check.HoldsFor(index.Fields, json.RootElement, writer?.Forms, allowsDefaults)
            || (reader is not null && reader.Check == check && reader.FindMismatch(record, allowsDefaults) is null);
    }

    private static async Task<(CheckState State, string? Mismatch)> CompareAsync(
        this RecordStore store, IndexSteps steps, IndexDefinition index, bool repairsCase, CancellationToken cancellationToken)
    {
        var (view, needsRepair, mismatch) = (store.Shape!.ViewOf(index), false, default(string));
        if (view.MisreadField is { } misread)
            return (CheckState.Pending, $"takes '{misread}' for a number, but its converter writes text: call RebuildIndexAsync");
        await foreach (var (key, record) in steps.ReadRecordsAsync().ConfigureAwait(false))
        {
            if (view.FindMismatch(record.Value) is { } field)
            {
                if (view.FindMismatch(record.Value, allowsDefaults: true) is { } other)
                    return (CheckState.Pending, store.DescribeMismatch(key, other));
                mismatch ??= store.DescribeMismatch(key, field);
            }

            // Version 0.5 has folded the case of letters by the tables of its runtime.
            needsRepair = needsRepair || (repairsCase && HasOtherThanAscii(index, record.Value));
        }

        if (needsRepair)
            await new RecordStore(store.Client, store.Keys.Prefix).VerifyAsync(repair: true, cancellationToken).ConfigureAwait(false);
        return (mismatch is null ? CheckState.Passed : CheckState.Partial, mismatch);
    }

    private static string DescribeMismatch(this RecordStore store, ReadOnlyMemory<byte> key, IndexField field) =>
        $"would miss records such as '{PrintableText.OfKey(key.Span)}', whose '{field}' the type {store.Shape!.Type.Type.Name} reads "
        + "as another value than is stored: call RewriteAsync, or RebuildIndexAsync if the property has a new default. "
        + "A set with a declared rewrite recovers by itself, once no old instance or import writes that form";

    private static bool HasOtherThanAscii(IndexDefinition index, ReadOnlyMemory<byte> record) => PropertyProbe.Try(() =>
    {
        using var json = RecordKeys.TryParse(record);
        return json is not null && index.Fields.SelectMany(field => field.ValuesIn(json.RootElement)).Any(value => !Ascii.IsValid(value.ToString()));
    });
}
