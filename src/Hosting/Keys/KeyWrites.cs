using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Keys;

/// <summary>Writes of plain keys.</summary>
internal static class KeyWrites
{
    public static ValueTask<PutResult> PutAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> value,
        WriteOptions options = default,
        CancellationToken cancellationToken = default)
    {
        client.CheckKey(key);
        TenantChecks.Value(client.Limits, value.Length);
        var (condition, expiry) = (TenantChecks.Condition(options), TenantChecks.Expiry(options));
        var operation = client.Rent<PutResult>(key.Span, OperationKind.Write, options.Timeout);
        PutCommand.Encode(operation.Command, key.Span, value.Span, condition, expiry: expiry);
        return client.RunWriteAsync(operation, client.AddConditions(operation, key.Span, options.Lock, options.Lease), ReadPut, cancellationToken);
    }

    public static ValueTask<bool> DeleteAsync(
        this TenantClient client, ReadOnlyMemory<byte> key, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        client.CheckKey(key);
        var operation = client.Rent<bool>(key.Span, OperationKind.Write, options.Timeout);
        DeleteCommand.Encode(operation.Command, key.Span);
        return client.RunWriteAsync(operation, client.AddConditions(operation, key.Span, options.Lock), ReadDeleted, cancellationToken);
    }

    public static ValueTask<long> IncrementAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        long delta = 1,
        WriteOptions options = default,
        CancellationToken cancellationToken = default)
    {
        client.CheckKey(key);
        TenantChecks.NoCondition(options);
        var expiry = TenantChecks.ExpiryOrKeep(options);
        var operation = client.Rent<long>(key.Span, OperationKind.Write, options.Timeout);
        IncrementCommand.Encode(operation.Command, key.Span, delta, expiry);
        return client.RunWriteAsync(operation, client.AddConditions(operation, key.Span, options.Lock, options.Lease), ReadNumber, cancellationToken);
    }

    public static ValueTask<CompareAndSetResult> CompareAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte>? expectedValue,
        ulong expectedRevision,
        ReadOnlyMemory<byte>? value,
        WriteOptions options,
        CancellationToken cancellationToken)
    {
        client.CheckKey(key);
        TenantChecks.Value(client.Limits, Math.Max(value?.Length ?? 0, expectedValue?.Length ?? 0));
        TenantChecks.NoCondition(options);
        var expiry = TenantChecks.Expiry(options);
        var operation = client.Rent<CompareAndSetResult>(key.Span, OperationKind.Write, options.Timeout);
        var expected = expectedValue is { } bytes ? Expectation.OfValue(bytes.Span) : Expectation.OfRevision(expectedRevision);
        if (value is { } written)
            CompareAndSetCommand.Encode(operation.Command, key.Span, expected, written.Span, expiry);
        else
            CompareAndSetCommand.EncodeDelete(operation.Command, key.Span, expected);
        TenantChecks.Command(operation.Command.Length);
        var locksApart = client.AddConditions(operation, key.Span, options.Lock, options.Lease);
        return client.RunWriteAsync(operation, locksApart, ReadCompared, cancellationToken);
    }

    /// <summary>Writes the key of a singleton's leader, also in a full tenant.</summary>
    public static ValueTask<PutResult> PutBeyondQuotaAsync(
        this TenantClient client, string name, string value, WriteOptions options, CancellationToken cancellationToken)
    {
        var key = Encoding.UTF8.GetBytes(name);
        var operation = client.Rent<PutResult>(key, OperationKind.Write, null);
        PutCommand.Encode(operation.Command, key, Encoding.UTF8.GetBytes(value), expiry: TenantChecks.Expiry(options));
        client.WaiveQuota(operation.Command.WritableSpan, CommandKind.PutBeyondQuota);
        return client.RunWriteAsync(operation, client.AddConditions(operation, key, options.Lock, options.Lease), ReadPut, cancellationToken);
    }

    private static long ReadNumber(PendingOperation<long> operation) => ReadOk(operation).Number;

    private static bool ReadDeleted(PendingOperation<bool> operation) => ReadOk(operation).Number > 0;

    private static PutResult ReadPut(PendingOperation<PutResult> operation)
    {
        var result = ReadResult(operation);
        return result.Status is ResultStatus.Ok or ResultStatus.ConditionFailed
            ? new PutResult(result.Status == ResultStatus.Ok, result.Revision)
            : throw TenantChecks.ErrorOf(result, operation.Request);
    }

    private static CompareAndSetResult ReadCompared(PendingOperation<CompareAndSetResult> operation)
    {
        var result = ReadResult(operation);
        return result.Status switch
        {
            ResultStatus.Ok => new CompareAndSetResult(true, result.Revision, default),
            ResultStatus.ConditionFailed => new CompareAndSetResult(false, result.CurrentRevision, result.CurrentValue.ToArray()),
            _ => throw TenantChecks.ErrorOf(result, operation.Request),
        };
    }
}
