using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>Reserves keys at their leaders for one attempt of a transaction. The attempt is correct without it, so no refusal is an error.</summary>
internal sealed class TransactionReservation(TenantClient client, TransactionRetry retry)
{
    private readonly List<int> _partitions = [];

    /// <summary>The number for the <see cref="EndReservationCommand"/> of the commit.</summary>
    public ulong Id { get; } = (ulong)(retry.Clock.Jitter(TimeSpan.MaxValue / 1024).Ticks ^ client.Executor.Now);

    /// <summary>Waits until all keys are reserved. Returns false after a refusal, or when no time is left for a commit.</summary>
    public async Task<bool> TryAcquireAsync(TransactionFootprint footprint, TimeSpan duration, CancellationToken cancellationToken)
    {
        foreach (var (partition, reads, writes) in footprint.Divide(client.Keys))
        {
            _partitions.Add(partition);
            var answer = ReservationAnswer.NotYet;
            while (answer == ReservationAnswer.NotYet && retry.LeftUntilCommit is { Ticks: > 0 } left)
                answer = await AskAsync(partition, reads, writes, left).ConfigureAwait(false);
            if (answer != ReservationAnswer.Granted)
                return false;
        }

        return _partitions.Count > 0;

        ValueTask<ReservationAnswer> AskAsync(int partition, KeyCover reads, KeyCover writes, TimeSpan left)
        {
            var operation = Rent(partition, left);
            new ReserveKeysCommand
            {
                Id = Id,
                Age = uint.CreateSaturating(retry.Elapsed.TotalMilliseconds),
                Duration = (uint)Math.Min(Math.Min(duration.TotalMilliseconds, left.TotalMilliseconds), ReserveKeysCommand.MaxDuration),
                Reads = reads,
                Writes = writes,
            }.Encode(operation.Command);
            return client.RunAsync(operation, ReadAnswer, cancellationToken);
        }
    }

    /// <summary>Frees the keys that no commit has freed. It does not wait for the answers.</summary>
    public void Release() => _partitions.ForEach(partition => _ = ReleaseAsync(partition));

    private static ReservationAnswer ReadAnswer(PendingOperation<ReservationAnswer> operation) =>
        operation.Status == OperationStatus.Completed && operation.Result.Span is [(byte)ResultStatus.Ok, ..]
            ? (ReservationAnswer)TenantClient.ReadOk(operation).Number : ReservationAnswer.Refused;

    private async Task ReleaseAsync(int partition)
    {
        var operation = Rent(partition, TimeSpan.FromMilliseconds(ReserveKeysCommand.MaxDuration));
        EndReservationCommand.Encode(operation.Command, Id);
        await ((Task)client.RunAsync(operation, ReadAnswer, CancellationToken.None).AsTask()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private PendingOperation<ReservationAnswer> Rent(int partition, TimeSpan timeout)
    {
        var operation = client.RentWithoutQuota<ReservationAnswer>(OperationKind.Read, timeout);
        operation.AddressPartition(client.Keys, partition);
        return operation;
    }
}
