using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>Reserves keys at their leaders for one attempt of a transaction. The attempt is correct without it, so no refusal is an error.</summary>
/// <remarks>The next run will probably take as long as <paramref name="lastRun"/>.</remarks>
internal sealed class TransactionReservation(TenantClient client, TransactionRetry retry, TimeSpan lastRun)
{
    private readonly List<(IKeyRouter Router, int Index)> _partitions = [];

    /// <summary>The number for the <see cref="EndReservationCommand"/> of the commit.</summary>
    public ulong Id { get; } = (ulong)(ClientClock.Jitter(TimeSpan.MaxValue / 1024).Ticks ^ client.Executor.Now);

    /// <summary>Time from the grant of the first partition to that of the last one.</summary>
    public TimeSpan GrantSpread { get; private set; }

    /// <summary>Waits until all keys are reserved. Returns false after a refusal, or when no time is left for a run and a commit.</summary>
    public async Task<bool> TryAcquireAsync(TransactionFootprint footprint, TimeSpan duration, CancellationToken cancellationToken)
    {
        TimeSpan? firstGrant = null;
        var parts = footprint.Databases.DefaultIfEmpty((Router: client.Keys, Footprint: footprint))
            .SelectMany(static used => used.Footprint.Divide(used.Router), static (used, part) => (used.Router, Part: part))
            .OrderBy(static used => used.Router.RouteOfPartition(used.Part.Partition) is var route ? (route.Group, route.Partition) : default)
            .Select(static used => ((used.Router, used.Part.Partition), used.Part.Reads, used.Part.Writes));
        foreach (var (partition, reads, writes) in parts)
        {
            _partitions.Add(partition);
            var answer = ReservationAnswer.NotYet;
            while (answer == ReservationAnswer.NotYet && (retry.LeftUntilCommit - lastRun) is { Ticks: > 0 } left)
                answer = await AskAsync(partition, reads, writes, left).ConfigureAwait(false);
            if (answer != ReservationAnswer.Granted)
                return false;
            firstGrant ??= retry.Elapsed;
            GrantSpread = retry.Elapsed - firstGrant.Value;
        }

        return _partitions.Count > 0;

        ValueTask<ReservationAnswer> AskAsync((IKeyRouter Router, int Index) partition, KeyCover reads, KeyCover writes, TimeSpan left)
        {
            var operation = Rent(partition, left);
            new ReserveKeysCommand
            {
                Id = Id,
                // A slow run earns no better place. Otherwise slow callers would use up the timeouts of quick ones.
                Age = uint.CreateSaturating((retry.Elapsed - lastRun).TotalMilliseconds),
                Duration = (uint)Math.Min(Math.Min(duration.TotalMilliseconds, (left + lastRun).TotalMilliseconds), ReserveKeysCommand.MaxDuration),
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

    private async Task ReleaseAsync((IKeyRouter Router, int Index) partition)
    {
        var operation = Rent(partition, TimeSpan.FromMilliseconds(ReserveKeysCommand.MaxDuration));
        EndReservationCommand.Encode(operation.Command, Id);
        await ((Task)client.RunAsync(operation, ReadAnswer, CancellationToken.None).AsTask()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private PendingOperation<ReservationAnswer> Rent((IKeyRouter Router, int Index) partition, TimeSpan timeout)
    {
        var operation = client.RentWithoutQuota<ReservationAnswer>(OperationKind.Read, timeout);
        operation.AddressPartition(partition.Router, partition.Index);
        return operation;
    }
}
