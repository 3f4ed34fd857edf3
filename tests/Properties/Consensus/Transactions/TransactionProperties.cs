using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.Consensus.Transactions;

/// <summary>
/// Runs the production code of transactions over several groups while messages are lost, refused and late, and
/// leaders start recoveries at any time. Each transaction takes effect in all of its groups or in none, and its
/// caller gets the matching answer.
/// <see cref="CommitProtocolTests"/> show that the protocol is correct; this test shows that the code
/// implements it.
/// </summary>
public sealed class TransactionProperties
{
    private const int Groups = FirstCharacterRouter.Groups, Callers = 4, Transactions = 40;

    [SeededProperty(400)]
    public void A_transaction_takes_effect_in_all_groups_or_in_none(Seed seed)
    {
        var random = new SeededRandom(seed);
        var groups = new MemoryGroups(Groups) { FaultsPerMille = new[] { 0, 50, 300 }[random.Below(3)] };
        for (var group = 1u; group <= Groups; group++)
            groups.Apply(FirstCharacterRouter.RouteOf(group), into => SetPartitionCommand.Encode(into, default));
        var node = new Node(groups);
        var callers = Enumerable.Range(0, Callers).Select(_ => new Caller(groups)).ToList();
        var (begun, looks) = (0, random.Chance(500) ? 30 : 400);
        for (var step = 0; step < 20_000 && (begun < Transactions || callers.Exists(c => c.IsBusy)); step++)
        {
            if (begun < Transactions && random.Chance(50) && callers.Find(c => !c.IsBusy) is { } free)
                free.Begin(begun++, random);
            if (random.Chance(looks))
                node.LookAfter((uint)random.Between(1, Groups), random);
            groups.Step(random);
        }

        // From here on nothing is lost, and the leaders end the remaining transactions.
        groups.FaultsPerMille = 0;
        for (var step = 0; step < 20_000 && (groups.Any || node.HasPrepared); step++)
        {
            if (step % 50 == 0)
                node.LookAfter((uint)((step / 50 % Groups) + 1), random);
            groups.Step(random);
        }

        if (node.HasPrepared)
            throw new InvalidOperationException("a transaction has not ended");
        foreach (var (number, (status, parts)) in callers.SelectMany(c => c.Outcomes))
        {
            var found = parts.Count(group =>
                groups.MachineOf(group).Reader.TryRead(FirstCharacterRouter.RouteOf(group).Partition, Key(group, number), new PooledBuffer(),
                out var isThere, out _) && isThere);
            if (found != 0 && found != parts.Length)
            {
                throw new InvalidOperationException(
                    $"transaction {number} took effect in {found} of {parts.Length} groups; its caller was told {status}");
            }

            if ((status == OperationStatus.Completed && found == 0) || (status == OperationStatus.Unavailable && found > 0))
                throw new InvalidOperationException($"transaction {number} took effect in {found} groups, and its caller was told {status}");
        }
    }

    private static byte[] Key(uint group, int number) => Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{group}-{number}"));

    /// <summary>The leaders of all groups.</summary>
    private sealed class Node(MemoryGroups groups) : INodeAccess
    {
        private readonly HashSet<VoteId> _underWay = [];

        public GroupMap Groups { get; } = GroupMap.CreateFirst(TransactionProperties.Groups, 1);

        public long Now => groups.Now;

        public bool HasPrepared => Enumerable.Range(1, TransactionProperties.Groups).Any(g => groups.MachineOf((uint)g).PreparedCount > 0);

        public void SubmitToNode(Operation operation) => groups.Submit(operation);

        /// <summary>A leader recovers a transaction, perhaps right after its election.</summary>
        public void LookAfter(uint group, SeededRandom random)
        {
            var machine = groups.MachineOf(group);
            foreach (var (transaction, isCommitted) in machine.Prepared.Select(p => (p, false)).Concat(machine.Committed.Select(c => (c, true)))
                .ToList())
            {
                if (!random.Chance(isCommitted ? 100 : 500) || !_underWay.Add(transaction.Vote))
                    continue;
                new TransactionRecovery(this, transaction, isCommitted, () => _underWay.Remove(transaction.Vote)).Start();
            }
        }
    }

    /// <summary>Submits one transaction after the other.</summary>
    private sealed class Caller(MemoryGroups groups) : Operation
    {
        private int _number;
        private uint[] _parts = [];

        public bool IsBusy { get; private set; }

        public Dictionary<int, (OperationStatus Status, uint[] Groups)> Outcomes { get; } = [];

        public void Begin(int number, SeededRandom random)
        {
            (IsBusy, _number) = (true, number);
            _parts = random.Chance(500) ? [1, 2, 3] : [(uint)random.Between(1, 2), 3];
            Command.Clear();
            var batch = new BatchBuilder(Command, allOrNothing: true);
            using var command = new PooledBuffer();
            foreach (var group in _parts)
            {
                command.Clear();
                PutCommand.Encode(command, Key(group, number), "x"u8);
                batch.Add(command.Span);
                // Few keys, so that transactions conflict.
                command.Clear();
                IncrementCommand.Encode(command, Encoding.UTF8.GetBytes($"{group}-shared{random.Below(2)}"), 1, Expiry.Keep);
                batch.Add(command.Span);
            }

            (Kind, Deadline) = (OperationKind.Write, groups.Now + (random.Between(5, 200) * 1_000_000L));
            AddressTransaction(FirstCharacterRouter.Instance);
            groups.Submit(this);
        }

        protected internal override void OnCompleted()
        {
            // A refused transaction had no effect, like one that no leader accepted.
            Outcomes[_number] = (Status == OperationStatus.Completed && Result.Span[0] != 0 ? OperationStatus.Unavailable : Status, _parts);
            IsBusy = false;
        }
    }
}
