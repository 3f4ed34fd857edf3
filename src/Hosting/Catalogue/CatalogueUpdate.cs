using System.Globalization;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>Writes that one entry makes in the catalogue, and the revisions from which they were decided. Not thread-safe.</summary>
/// <param name="conflict">Key whose condition has failed the previous attempt; empty if there is none.</param>
internal sealed class CatalogueUpdate(ReadOnlyMemory<byte> conflict = default)
{
    private readonly List<(ReadOnlyMemory<byte> Key, ulong Revision)> _conditions = [];

    // A null value deletes its key.
    private readonly List<(ReadOnlyMemory<byte> Key, byte[]? Value, Expiry Expiry)> _writes = [];

    public bool HasWrites => _writes.Count > 0;

    public bool ShouldRetryUnknownOutcome { get; private set; }

    /// <summary>True if a condition has failed the previous attempt.</summary>
    public bool FollowsConflict => !conflict.IsEmpty;

    /// <summary>True if the first failed condition of the previous attempt was on this key.</summary>
    public bool FollowsConflictOn(ReadOnlySpan<byte> key) => conflict.Span.SequenceEqual(key);

    /// <summary>Requires that a key has a revision; 0 requires that it does not exist.</summary>
    public CatalogueUpdate Require(ReadOnlyMemory<byte> key, ulong revision)
    {
        _conditions.Add((key, revision));
        return this;
    }

    public CatalogueUpdate Put(ReadOnlyMemory<byte> key, byte[] value, Expiry expiry = default)
    {
        TenantChecks.Value(CommandLimits.Default, value.Length);
        _writes.Add((key, value, expiry));
        return this;
    }

    public CatalogueUpdate Put(ReadOnlyMemory<byte> key, string text) => Put(key, Encoding.UTF8.GetBytes(text));

    public CatalogueUpdate Put(ReadOnlyMemory<byte> key, ulong number) => Put(key, number.ToString(CultureInfo.InvariantCulture));

    public CatalogueUpdate Delete(ReadOnlyMemory<byte> key)
    {
        _writes.Add((key, null, default));
        return this;
    }

    /// <summary>Allows another attempt after an unknown outcome. That attempt must recognize these writes, which can also arrive later.</summary>
    public void RetryIfOutcomeIsUnknown() => ShouldRetryUnknownOutcome = true;

    /// <summary>Returns the empty update for the attempt after a failed condition.</summary>
    public CatalogueUpdate NextAfter(int failedCondition) => new(_conditions[failedCondition].Key);

    public void Encode(PooledBuffer into)
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        foreach (var (key, revision) in _conditions)
            batch.AddCondition(key.Span, revision);
        using var command = new PooledBuffer();
        foreach (var (key, value, expiry) in _writes)
        {
            command.Clear();
            if (value is null)
                DeleteCommand.Encode(command, key.Span);
            else
                PutCommand.Encode(command, key.Span, value, expiry: expiry);
            batch.Add(command.Span);
        }

        TenantChecks.Command(into.Length);
    }
}
