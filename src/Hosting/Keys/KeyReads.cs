using System.Buffers;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Keys;

/// <summary>Reads of plain keys. An executor that has the record at hand answers on the calling thread.</summary>
/// <remarks>
/// The path of a local get is optimized at its first call. After a start, the runtime needs seconds to recompile the node's busy methods.
/// </remarks>
internal static class KeyReads
{
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public static ValueTask<Entry?> GetAsync(
        this TenantClient client, ReadOnlyMemory<byte> key, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        client.CheckKey(key);
        var operation = client.Rent<Entry?>(key.Span, TenantChecks.Kind(options.Consistency), options.Timeout);
        if (!client.TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            return client.RunAsync(operation, ReadEntry, cancellationToken);
        }

        Entry? entry = found ? client.ToEntry(operation, operation.Result.Span, header.Revision, header.ExpireAt) : null;
        operation.Return();
        return new ValueTask<Entry?>(entry);
    }

    public static ValueTask<EntryHeader?> GetAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        IBufferWriter<byte> value,
        ReadOptions options = default,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(value);
        client.CheckKey(key);
        var operation = client.Rent<EntryHeader?>(key.Span, TenantChecks.Kind(options.Consistency), options.Timeout);
        if (!client.TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            operation.Destination = value;
            return client.RunAsync(operation, ReadInto, cancellationToken);
        }

        try
        {
            return new ValueTask<EntryHeader?>(found ? client.CopyTo(operation, value, operation.Result.Span, header) : null);
        }
        finally
        {
            operation.Return();
        }
    }

    /// <summary>
    /// Reads a record if the caller has room for a number of bytes. <paramref name="hasRoomFor"/> is called on any thread, also after
    /// a cancelled call has ended. A length that is not known yet is 0.
    /// </summary>
    /// <returns>False without room; nothing is kept in memory then.</returns>
    public static ValueTask<(bool HadRoom, Entry? Entry)> TryGetAsync(
        this TenantClient client, ReadOnlyMemory<byte> key, Func<int, bool> hasRoomFor, CancellationToken cancellationToken)
    {
        client.CheckKey(key);
        var operation = client.Rent<(bool, Entry?)>(key.Span, OperationKind.Read, null);
        operation.HasRoomFor = hasRoomFor;
        if (!client.TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            return client.RunAsync(operation, ReadIfRoom, cancellationToken);
        }

        var hadRoom = hasRoomFor(operation.Result.Length);
        Entry? entry = found && hadRoom ? client.ToEntry(operation, operation.Result.Span, header.Revision, header.ExpireAt) : null;
        operation.Return();
        return new ValueTask<(bool, Entry?)>((hadRoom, entry));
    }

    /// <summary>
    /// Returns what this node's replica has for a key, which may be outdated. False without a replica, and under the leader's lease, where a
    /// correct read is as quick.
    /// </summary>
    public static bool TryGuess(this TenantClient client, ReadOnlySpan<byte> key, out Entry? entry)
    {
        entry = null;
        var route = client.RouteOf(key);
        if (client.Executor.ReadLocalStamp(route.Group) != 0 || client.Hides(key))
            return false;
        using var value = new PooledBuffer();
        if (!client.Executor.TryGuessLocal(route, key, value, out var found, out var header) || header.Kind != ValueKind.Bytes)
            return false;
        if (found)
            entry = client.ToEntry(route.Group, value.Span, header.Revision, header.ExpireAt);
        return true;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryGetLocal<T>(
        this TenantClient client,
        PendingOperation<T> operation,
        ReadOnlySpan<byte> key,
        CancellationToken cancellationToken,
        out bool found,
        out RecordHeader header)
    {
        (found, header) = (false, default);
        if (operation.Kind != OperationKind.Read
            || operation.QuotaRefusal is not null
            || cancellationToken.IsCancellationRequested
            || client.Hides(key)
            || !client.Executor.TryReadLocal(operation.Route, key, operation.Result, out found, out header)
            || (client.Keys is PinnedRouter pinned && !pinned.TryPinTo(operation.Route.Partition)))
            return false;
        client.Limiter?.CountBytes(operation.Result.Length);
        // The group creates the error for a key that holds no plain value.
        if (header.Kind != ValueKind.Bytes)
            return false;
        operation.ReportLocalRead();
        return true;
    }

    private static (bool HadRoom, Entry? Entry) ReadIfRoom(PendingOperation<(bool, Entry?)> operation) =>
        LacksRoom(operation) ? (false, null) : (true, ReadEntry(operation));

    private static Entry? ReadEntry<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.NotFound)
            return null;
        var record = ReadOk(operation);
        return operation.Client.ToEntry(operation, record.Value, record.Revision, record.ExpireAt);
    }

    private static EntryHeader? ReadInto(PendingOperation<EntryHeader?> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.NotFound)
            return null;
        var record = ReadOk(operation);
        return operation.Client.CopyTo(operation, operation.Destination!, record.Value, new RecordHeader(record.Revision, record.ExpireAt));
    }

    private static EntryHeader CopyTo(
        this TenantClient client, Operation operation, IBufferWriter<byte> destination, ReadOnlySpan<byte> value, RecordHeader header)
    {
        destination.Write(value);
        var expiresAt = client.ToTime(operation.Group, header.ExpireAt);
        return new EntryHeader(value.Length, header.Revision, expiresAt)
        {
            TimeToLive = expiresAt is null
                ? null : TimeSpan.FromMilliseconds(Math.Max(header.ExpireAt - client.Executor.TimeOf(operation.Group).Now, 0)),
        };
    }
}
