using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// What a read-only token sees of a command's result. A command that names a secret key (<see cref="LibraryKeys.IsSecret"/>) is refused, and a
/// listing leaves such keys out. The node that has received the request applies this rule, so it holds at every feature level.
/// </summary>
/// <remarks>
/// A bound between secret keys is refused too. Otherwise the counts of ever smaller ranges would spell the names of index entries.
/// Invariant: no result for a reader has the name or the value of a secret key (<c>ReaderTests</c>, <c>ReaderTransactionTests</c>).
/// </remarks>
public static class ReaderView
{
    /// <summary>The reason of a refusal.</summary>
    public const string Refusal = "A read-only token cannot read the records of Identity's users or the keys of Data Protection.";

    /// <summary>Removes the secret keys from the result of an encoded command. False if the reader must get no result.</summary>
    public static bool TryFilter(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        if (!Allows(command))
            return false;
        // Each secret key contains one of a few texts.
        if (!LibraryKeys.MayContainSecretName(result.Span))
            return true;
        using var filtered = new PooledBuffer();
        if (!TryCopy(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..], result.Span, filtered))
            return false;
        result.Clear();
        result.Write(filtered.Span);
        return true;
    }

    /// <summary>False if an encoded command names a secret key, or has a bound between such keys.</summary>
    public static bool Allows(ReadOnlySpan<byte> command)
    {
        if (!LibraryKeys.MayContainSecretName(command))
            return true;
        for (var isBatch = CommandBatches.TryRead(command, out var batches); isBatch && batches.TryReadNext(out _, out var batch);)
        {
            var parts = batch.Parts;
            for (var i = 0u; i < batch.ConditionCount && BatchCommand.TryReadCondition(ref parts, out _, out var key); i++)
            {
                if (LibraryKeys.IsSecret(key))
                    return false;
            }
        }

        return !CommandTable.HasCommand(command, NamesSecret);
    }

    private static bool NamesSecret(CommandKind kind, ReadOnlySpan<byte> body)
    {
        foreach (var key in CommandTable.ReadKeys(kind, body))
        {
            if (LibraryKeys.IsSecret(key))
                return true;
        }

        return kind switch
        {
            CommandKind.Scan => ScanCommand.TryRead(body, out var scan) && (IsInside(scan.Prefix) || IsInside(scan.From, scan.End)),
            CommandKind.CountRange => CountRangeCommand.TryRead(body, out var count) && IsInside(count.From, count.End),
            CommandKind.RangeRequire => RangeRequireCommand.TryRead(body, out var range) && IsInside(range.From, range.End),
            CommandKind.QueueList => QueueListCommand.TryRead(body, out var list) && IsInside(list.From, list.End),
            CommandKind.Watch => body.Length > WatchCommand.HeadBytes && IsInside(body[WatchCommand.HeadBytes..]),
            // It samples the entries of one index, so its bounds have their prefix.
            CommandKind.SampleKeys => LibraryKeys.MayContainSecretName(body),
            _ => false,
        };
    }

    private static bool IsInside(ReadOnlySpan<byte> bound, ReadOnlySpan<byte> other = default) =>
        LibraryKeys.IsBetweenSecrets(bound) || LibraryKeys.IsBetweenSecrets(other);

    private static bool TryCopy(CommandKind kind, ReadOnlySpan<byte> body, ReadOnlySpan<byte> encoded, PooledBuffer into)
    {
        var result = new CommandResult(encoded);
        var head = encoded[..CommandResult.HeadSize];
        if (kind == CommandKind.Required)
            RequiredCommand.Unwrap(ref kind, ref body);
        switch (kind, result.Status)
        {
            case (CommandKind.Batch, _):
                return BatchCommand.TryRead(body, out var batch) && TryCopyBatch(batch, encoded, into);
            case (CommandKind.ReadTransaction, _):
                return PartitionBatches.TryRead(body[ReadTransactionCommand.HeadSize..], out var batches) && TryCopyBatches(batches, encoded, into);
            case (CommandKind.Scan or CommandKind.CountRange or CommandKind.QueueList or CommandKind.SampleKeys, ResultStatus.Ok):
                into.Write(head);
                CopyPage(kind, kind == CommandKind.Scan && ScanCommand.TryRead(body, out var scan) && scan.IsReverse, result, into);
                return true;
            case (CommandKind.Watch, ResultStatus.Ok):
                into.Write(head);
                CopyChanges(result, into);
                return true;
            case (CommandKind.KeyAt, ResultStatus.Ok) when LibraryKeys.IsSecret(result.Body):
                into.WriteByte((byte)ResultStatus.NotFound);
                into.Write(head[1..]);
                return true;
            default:
                into.Write(encoded);
                return !ShowsDifference(kind, result);
        }
    }

    /// <summary>True if the check of a range has met a secret key, as it can without <see cref="RangeTerms.SkipsSecrets"/>.</summary>
    private static bool ShowsDifference(CommandKind kind, CommandResult result)
    {
        if (kind != CommandKind.RangeRequire || result.Status != ResultStatus.Ok)
            return kind == CommandKind.RangeRequire && LibraryKeys.IsSecret(result.Body);
        for (var changes = new RangeChanges(result.Body); changes.MoveNext();)
        {
            if (LibraryKeys.IsSecret(changes.Key))
                return true;
        }

        return false;
    }

    /// <summary>True if a batch has failed because the check of a range has met a secret key. No other failure has a key that is new.</summary>
    private static bool HasFailedAtSecret(BatchCommand batch, CommandResult failure)
    {
        if (failure.Status != ResultStatus.ConditionFailed || failure.FailedOnCondition)
            return false;
        var number = failure.FailedNumber;
        foreach (var (kind, _) in batch)
        {
            if (number-- == 0)
                return ShowsDifference(kind, failure.FailedResult);
        }

        return true;
    }

    private static bool TryCopyBatch(BatchCommand batch, ReadOnlySpan<byte> encoded, PooledBuffer into)
    {
        var result = new CommandResult(encoded);
        if (result.Status != ResultStatus.Ok)
        {
            into.Write(encoded);
            return !HasFailedAtSecret(batch, result);
        }

        var results = result.Batch;
        into.Write(encoded[..CommandResult.HeadSize]);
        into.WriteUInt32(results.Count);
        for (var commands = batch.Commands; results.MoveNext();)
        {
            var start = into.Length;
            into.WriteUInt32(0);
            if (!BatchCommand.TryReadCommand(ref commands, out var kind, out var part) || !TryCopy(kind, part, results.CurrentBytes, into))
                return false;
            WriteLengthAt(start, into);
        }

        return true;
    }

    /// <summary>Copies the result of a <see cref="ReadTransactionCommand"/>, which a client sends to read in several partitions.</summary>
    private static bool TryCopyBatches(PartitionBatches batches, ReadOnlySpan<byte> encoded, PooledBuffer into)
    {
        var result = new CommandResult(encoded);
        var rest = batches.Batches;
        if (result.Status != ResultStatus.Ok)
        {
            into.Write(encoded);
            for (var number = PartitionBatches.ReadFailure(result, out var failure); PartitionBatches.TryReadNext(ref rest, out _, out var batch);)
            {
                if (number-- == 0)
                    return !HasFailedAtSecret(batch, new CommandResult(failure));
            }

            return false;
        }

        into.Write(encoded[..CommandResult.HeadSize]);
        foreach (var own in ReadTransactionCommand.ReadResults(result))
        {
            var start = into.Length;
            into.WriteUInt32(0);
            if (!PartitionBatches.TryReadNext(ref rest, out _, out var batch) || !TryCopyBatch(batch, own, into))
                return false;
            WriteLengthAt(start, into);
        }

        into.WriteInt64(ReadTransactionCommand.ReadPosition(result).Time);
        return true;
    }

    private static void WriteLengthAt(int start, PooledBuffer into) =>
        BinaryPrimitives.WriteInt32LittleEndian(into.WritableSpan[start..], into.Length - start - sizeof(int));

    /// <summary>A page that ends among secret keys continues behind all of them. A count keeps those that it has visited.</summary>
    private static void CopyPage(CommandKind kind, bool isReverse, CommandResult result, PooledBuffer into)
    {
        var page = result.Scan;
        var cursor = LibraryKeys.SkipSecrets(page.Cursor, isReverse);
        var (start, count) = (into.Length + 1, kind == CommandKind.CountRange ? page.Count : 0);
        into.WriteByte(result.Body[0]);
        into.WriteUInt32(0);
        into.WriteBytes(cursor);
        while (kind != CommandKind.CountRange && page.MoveNext())
        {
            var isSecret = LibraryKeys.IsSecret(page.Key);
            // A list of queues shows its progress by an item without a value.
            if (isSecret && !(kind == CommandKind.QueueList && page.Key.SequenceEqual(page.Cursor)))
                continue;
            count++;
            into.WriteBytes(isSecret ? cursor : page.Key);
            new RecordHeader(page.Revision, page.ExpireAt, page.Kind).Write(into.GetSpan(RecordHeader.Size));
            into.Advance(RecordHeader.Size);
            if (page.HasValues)
                into.WriteBytes(isSecret ? [] : page.Value);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(into.WritableSpan[start..], count);
    }

    private static void CopyChanges(CommandResult result, PooledBuffer into)
    {
        var entries = WatchCommand.ReadResult(result, out var through);
        into.WriteUInt64(through);
        using var visible = new PooledBuffer();
        while (entries.MoveNext())
        {
            visible.Clear();
            for (var changes = new ChangedKeys(entries.Changes); changes.MoveNext();)
                visible.Write(LibraryKeys.IsSecret(changes.Key) ? [] : changes.Encoded);
            if (visible.Length > 0)
                ChangedEntries.Write(into, entries.Revision, visible.Span);
        }
    }
}
