using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.Consensus.Transactions;

/// <summary>
/// A read-only transaction over several groups, while its keys are written between any two of its steps.
/// </summary>
public sealed class ReadOnlyTransactionProperties
{
    /// <summary>Three passes, then the sessions for the votes, and the votes.</summary>
    private const int MostSteps = 5 * FirstCharacterRouter.Groups;

    private static readonly string[] Names = ["1a", "1b", "2a", "3a", "3b"];

    [SeededProperty(400)]
    public void A_read_only_transaction_ends_after_a_bounded_number_of_steps_with_values_of_one_moment(Seed seed)
    {
        var random = new SeededRandom(seed);
        var groups = new MemoryGroups(FirstCharacterRouter.Groups);
        for (var group = 1u; group <= FirstCharacterRouter.Groups; group++)
            groups.Apply(FirstCharacterRouter.RouteOf(group), into => SetPartitionCommand.Encode(into, default));
        var (moment, writes) = (0, new List<(string Key, int Moment)>());
        foreach (var key in Names)
            Write(key);
        var began = moment;
        var reader = new Reader(groups);
        var chance = new[] { 100, 500, 1000 }[random.Below(3)];
        for (var step = 0; !reader.HasEnded; step++)
        {
            if (step == MostSteps)
                throw new InvalidOperationException($"the transaction has not ended after {step} steps");
            foreach (var key in Names.Where(_ => random.Chance(chance)))
                Write(key);
            groups.Step(random);
        }

        // Each value was current from its own write to the next one.
        var (from, to) = (began, moment + 1);
        foreach (var (key, value) in Names.Zip(reader.Values))
        {
            from = Math.Max(from, value);
            to = Math.Min(to, writes.Where(w => w.Key == key && w.Moment > value).Select(w => w.Moment).DefaultIfEmpty(to).First());
        }

        if (from >= to)
        {
            var values = string.Join(", ", reader.Values);
            throw new InvalidOperationException($"the transaction has read {values}, which were never current together; it started at {began}");
        }

        // Like a leader, which does not change the keys of a prepared transaction.
        void Write(string key)
        {
            var group = (uint)(key[0] - '0');
            if (groups.MachineOf(group).PreparedCount > 0)
                return;
            groups.Apply(FirstCharacterRouter.RouteOf(group), into =>
                PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes((++moment).ToString(CultureInfo.InvariantCulture))));
            writes.Add((key, moment));
        }
    }

    private sealed class Reader : Operation
    {
        public Reader(MemoryGroups groups)
        {
            var batch = new BatchBuilder(Command, allOrNothing: true);
            using var command = new PooledBuffer();
            foreach (var key in Names)
            {
                command.Clear();
                GetCommand.Encode(command, Encoding.UTF8.GetBytes(key));
                batch.Add(command.Span);
            }

            Kind = OperationKind.Write;
            AddressTransaction(FirstCharacterRouter.Instance);
            groups.Submit(this);
        }

        public bool HasEnded { get; private set; }

        public List<int> Values { get; } = [];

        protected internal override void OnCompleted()
        {
            HasEnded = true;
            for (var results = new CommandResult(Result.Span).Batch; results.MoveNext();)
                Values.Add(int.Parse(results.Current.Value, CultureInfo.InvariantCulture));
        }
    }
}
