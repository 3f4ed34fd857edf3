using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>Reads a backup record by record. Not thread-safe.</summary>
internal sealed class RecordCursor(BackupReader reader) : IDisposable
{
    private readonly ChainKey _key = new();
    private ReadOnlyMemory<byte> _rest;

    /// <summary>The <see cref="ChainKey"/> of the current record.</summary>
    public ReadOnlySpan<byte> Key => _key.Span;

    public ReadOnlyMemory<byte> Encoded { get; private set; }

    public TransferredRecords Record => FirstOf(Encoded.Span);

    /// <summary>Moves to the next record. Returns false at the end of a complete backup.</summary>
    public async ValueTask<bool> MoveNextAsync(CancellationToken cancellationToken)
    {
        for (Encoded = default; _rest.IsEmpty; _rest = reader.Records)
        {
            _rest = default;
            if (!await reader.ReadAsync(cancellationToken).ConfigureAwait(false))
                return false;
        }

        var record = FirstOf(_rest.Span);
        _key.Set(reader.Partition, record);
        Encoded = _rest[..record.Encoded.Length];
        _rest = _rest[Encoded.Length..];
        return true;
    }

    public void Dispose() => _key.Dispose();

    private static TransferredRecords FirstOf(ReadOnlySpan<byte> records)
    {
        var record = new TransferredRecords(records);
        record.MoveNext();
        return record;
    }
}
