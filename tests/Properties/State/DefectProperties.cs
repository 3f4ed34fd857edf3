using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.State;

/// <summary>
/// A defect at any call to the store leaves the state as it was before the entry. Applied again, the entry has the same result as
/// on a machine without the defect.
/// Compares a FASTER store with small pages, which has most records on disk, with one in memory.
/// </summary>
public class DefectProperties
{
    private static readonly FasterStoreOptions Small = new()
    {
        PageBytes = 16 << 10,
        MemoryBytes = 64 << 10,
        SegmentBytes = 32 << 10,
        IndexBytes = 4 << 10,
        CompactionFloor = 64 << 10,
        Readers = 3,
        IsSynchronous = true,
    };

    [SeededProperty(40)]
    [Trait(Tier.Name, Tier.Gate)]
    public void An_entry_has_the_same_result_after_a_defect_at_any_call(Seed seed)
    {
        var generator = new CommandGenerator(seed) { UsesCurrentLevel = true };
        using var store = FasterStateStore.Open(new SimulatedFileSystem(), "/store", Small);
        var state = new InterposedState(store.Open(1));
        using var machine = new StateMachine(state, customCommands: TestCommands.All);
        using var twin = new CommandDriver();
        using var command = new PooledBuffer();
        using var result = new PooledBuffer();
        var (session, sequence) = (twin.OpenSession(), 0UL);
        Apply(OpenSessionCommand.Encode, 0, 0);
        twin.Apply(RaiseLevel);
        Apply(RaiseLevel, 0, 0);
        var defects = 0;
        for (var i = 1UL; i <= 150; i++)
        {
            generator.Revision = i;
            twin.Time += generator.Random.Next(20);
            generator.Time = twin.Time;
            // Fills pages, so that the next entries read records from disk.
            twin.Apply(Filler);
            Apply(Filler, 0, 0);
            command.Clear();
            generator.Encode(command);
            CommandEnvelope.SetIdentity(command.WritableSpan, session, ++sequence, sequence);
            var before = Hash();
            for (var call = 1; call <= 1 + generator.Random.Next(6); call++)
            {
                state.DefectIn = call;
                if (Record.Exception(ApplyCommand) is not { } thrown)
                    break;
                Assert.True(Assert.IsType<ApplyDefectException>(thrown).IsRolledBack);
                defects++;
                Assert.Equal(before, Hash());
            }

            state.DefectIn = 0;
            if (machine.Applied.Index == twin.Index)
                ApplyCommand();
            Assert.Equal(twin.ApplyRaw(command.Span), result.Span.ToArray());
            Assert.Equal(twin.Hash(), Hash());
        }

        Assert.True(defects > 50, $"only {defects} defects");

        static void RaiseLevel(PooledBuffer into) => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current);

        void Filler(PooledBuffer into) => PutCommand.Encode(into, BitConverter.GetBytes(generator.Revision % 7),
            new byte[900 + (int)(generator.Revision % 50)]);

        void Apply(Action<PooledBuffer> encode, ulong ofSession, ulong number)
        {
            command.Clear();
            encode(command);
            CommandEnvelope.SetIdentity(command.WritableSpan, ofSession, number, 0);
            ApplyCommand();
        }

        void ApplyCommand() => machine.Apply(new AppliedPosition(machine.Applied.Index + 1, 1, 0), twin.Time, command.Span, result);

        ulong Hash()
        {
            machine.Save();
            return state.ComputeHash();
        }
    }
}
