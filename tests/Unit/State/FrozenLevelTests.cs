using System.IO.Compression;
using System.Reflection;
using System.Security.Cryptography;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store.Snapshots;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// At a released feature level, the code does exactly what the release did. Otherwise the replicas of a cluster would differ during an
/// upgrade. RAFTKV_REWRITE=1 records a newly released level in <c>testdata</c>, and never replaces a recording. After renaming a type or a
/// member, rename it there too.
/// </summary>
public class FrozenLevelTests
{
    private const int FirstRecorded = 3, Logs = 20, EntriesPerLog = 500;
    private const BindingFlags Statics = BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic;

    /// <summary>Types whose constants are stored, are sent to other nodes, or decide results.</summary>
    private static readonly string[] NumberTypes =
    [
        "CeilingKind", "ChangeKind", "CollectionGarbage", "CollectionHead", "CollectionWriter", "CombineOperation", "CommandKind", "CommandLimits",
        "CutEnd", "ElementCondition", "EntryKind", "ExpireCondition", "ExpiryMode", "ForwardAnswer", "FrameKind", "FrameType", "GroupChange",
        "HyperLogLogProblem", "IdSource", "KeyEvent", "Keyspace", "ListEnd", "LockClaimStatus", "LockMismatch", "LockRenewal", "MessageKind",
        "OutcomeBody", "PartitionPhase", "PieceFlags", "PieceKind", "PlaceOrder", "PutCondition", "QuotaKind", "RefusalCode", "RequestOutcome",
        "ResultStatus", "ScoreAggregate", "SessionLimits", "SetOperator", "Settlement", "SortedSetAddOptions", "StateRequest", "StreamDetail",
        "StreamProblem", "Tag", "TransactionEnding", "TransactionOutcome", "ValueKind", "WalRecordType",
    ];

    /// <summary>Further such types from level 5 on, with those of indexes, exports and the client protocol.</summary>
    private static readonly string[] Level5NumberTypes =
    [
        "FieldKind", "LineKind", "OrderedValues", "PostMode", "RecordKeys", "RefusalKind", "ReservationAnswer", "StoredIndexes", "ValueTag",
        "ClientFrame", "GroupReach", "OperationKind", "OperationStatus", "RequestType",
    ];

    /// <summary>Further such types from level 6 on.</summary>
    private static readonly string[] Level6NumberTypes =
    [
        "CheckState", "EntryMargin", "ExpectedCommand", "FieldForm", "HistoryStream", "NetGrowth", "OrderTimeCommand", "QueuePause", "RevisionClock",
        "SharedBatch", "SubscriptionKeys", "TraceInId",
    ];

    private delegate IEnumerable<byte[]> LogSource(int log, CommandDriver group, CommandGenerator generator);

    public static TheoryData<int> LevelsWithScripts => [.. Enumerable.Range(5, FeatureLevel.Released - 4)];

    public static TheoryData<int> LevelsWithNetGrowth => [.. Enumerable.Range(6, FeatureLevel.Released - 5)];

    public static TheoryData<int> Levels => [.. Enumerable.Range(FirstRecorded, FeatureLevel.Released - FirstRecorded + 1)];

    private static string Advice => $"a released level is frozen, so make the change only from level {FeatureLevel.Released + 1} on";

    [Theory]
    [MemberData(nameof(Levels))]
    public void A_released_level_keeps_its_commands_and_gets_no_new_one(int level) => Compare($"level-{level}-commands.txt", canGrow: false,
        [.. Enum.GetValues<CommandKind>().Where(kind => FeatureLevel.Of(kind) <= level).Select(kind => DescribeSample(kind, level))]);

    [Theory]
    [MemberData(nameof(Levels))]
    public void Numbers_and_versions_of_formats_stay_and_new_ones_need_a_new_level(int level) =>
        Compare($"level-{level}-formats.txt", canGrow: level < FeatureLevel.Current, [.. DescribeFormats(level)]);

    [Theory]
    [MemberData(nameof(Levels))]
    public void Recorded_logs_give_the_same_results_and_states(int level) => Replay($"level-{level}-logs.gz", level,
        (_, _, generator) => Enumerable.Range(0, EntriesPerLog).Select(_ => QueueDriver.Encoded(generator.Encode)));

    /// <summary>A commit contains the digests that the release has predicted, so it fails if a command in a script has another result.</summary>
    [Theory]
    [MemberData(nameof(LevelsWithScripts))]
    public void Recorded_scripts_reminders_ranges_and_claims_give_the_same_results_and_states(int level) => Replay($"level-{level}-mixed-logs.gz",
        level, (log, group, generator) => new Level5Log(group, generator).Generate(hasLongStreams: log == 0));

    [Theory]
    [MemberData(nameof(LevelsWithScripts))]
    public void Each_command_of_scripts_keeps_its_prediction_and_its_commit(int level) =>
        Compare($"level-{level}-scripts.txt", canGrow: false, [.. Enum.GetValues<CommandKind>()
            .Where(kind => FeatureLevel.Of(kind) <= level && ExpectedCommand.Allows(kind)).Select(kind => DescribeCommit(kind, level))]);

    [Theory]
    [MemberData(nameof(LevelsWithNetGrowth))]
    public void Recorded_raises_shared_batches_quotas_and_moves_give_the_same_results_and_states(int level) => Replay($"level-{level}-growth-logs.gz",
        level, (log, group, generator) => new Level6Log(group, generator).Generate(hasLongScripts: log == 0));

    private static void Replay(string name, int level, LogSource source)
    {
        var path = FindRecording(name, missing => RecordLogs(missing, level, source));
        using var file = new BinaryReader(new GZipStream(File.OpenRead(path), CompressionMode.Decompress));
        for (var log = 0; log < Logs; log++)
        {
            using var group = CreateEmptyGroup(level);
            for (var entry = 0; entry < EntriesPerLog; entry++)
            {
                group.Time = file.ReadInt64();
                var command = file.ReadBytes(file.ReadInt32());
                var recorded = file.ReadString();
                var actual = DescribeEffect(group.ApplyRaw(command), group);
                Assert.True(recorded == actual, $"log {log}, entry {entry}, {CommandEnvelope.Kind(command)}: {actual}, not {recorded}; {Advice}");
            }
        }
    }

    private static void Compare(string name, bool canGrow, List<string> actual)
    {
        var recorded = File.ReadAllLines(FindRecording(name, missing => File.WriteAllLines(missing, actual)));
        var differences = recorded.Except(actual).Select(line => $"- {line}").ToList();
        if (!canGrow)
            differences.AddRange(actual.Except(recorded).Select(line => $"+ {line}"));
        Assert.True(differences.Count == 0, $"{name}: {Advice}\n{string.Join('\n', differences)}");
    }

    private static string FindRecording(string name, Action<string> record)
    {
        var path = Path.Combine(DataDrivenFile.FindInRepository("tests/Unit/State/testdata"), name);
        if (!File.Exists(path) && Environment.GetEnvironmentVariable("RAFTKV_REWRITE") == "1")
            record(path);
        return path;
    }

    /// <summary>The file contains the commands themselves, so the generator is free to change.</summary>
    private static void RecordLogs(string path, int level, LogSource source)
    {
        using var file = new BinaryWriter(new GZipStream(File.Create(path), CompressionLevel.SmallestSize));
        for (var log = 0; log < Logs; log++)
        {
            var generator = new CommandGenerator(log) { UsesCurrentLevel = true };
            using var group = CreateEmptyGroup(level);
            using var commands = source(log, group, generator).GetEnumerator();
            for (var entry = 0; entry < EntriesPerLog; entry++)
            {
                group.Time += generator.Random.Next(5);
                generator.Time = group.Time;
                generator.Revision = group.Index;
                Assert.True(commands.MoveNext());
                var command = commands.Current;
                file.Write(group.Time);
                file.Write(command.Length);
                file.Write(command);
                file.Write(DescribeEffect(group.ApplyRaw(command), group));
            }
        }
    }

    private static CommandDriver CreateEmptyGroup(int level)
    {
        var group = new CommandDriver();
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        return group;
    }

    private static string DescribeSample(CommandKind kind, int level)
    {
        if (!CommandSample.All.TryGetValue(kind, out var sample))
            return $"{kind} has no sample";
        using var group = CommandSample.CreateGroup(level: level);
        return $"{kind} from level {FeatureLevel.Of(kind)}: command {Digest(sample.Encoded())}, {DescribeEffect(sample.Run(group), group)}";
    }

    private static string DescribeCommit(CommandKind kind, int level)
    {
        var sample = CommandSample.All[kind];
        using var group = CommandSample.CreateGroup(level: level);
        sample.Before?.Invoke(group);
        var rehearsed = group.Query(RehearsalTests.Rehearse(sample.Encode, group.Machine.Time));
        group.Time += 7;
        var result = group.Apply(RangeDriver.Batch(RehearsalTests.Expect(sample.Encode, Prediction.Read(rehearsed.AsSpan(^Prediction.Size..)))));
        return $"{kind}: rehearsal {Digest(rehearsed)}, commit {new CommandResult(result).Status}, {DescribeEffect(result, group)}";
    }

    /// <summary>Returns digests of a result and of a snapshot, which has the bytes of all records.</summary>
    private static string DescribeEffect(byte[] result, CommandDriver group)
    {
        group.Machine.Save();
        using var reader = group.State.OpenSnapshot();
        using var snapshot = new PooledBuffer();
        using var chunk = new PooledBuffer();
        for (; reader.ReadChunk(chunk, 1 << 20); chunk.Clear())
            snapshot.Write(chunk.Span);
        return $"result {Digest(result)}, state {Digest(snapshot.Span)}";
    }

    private static IEnumerable<string> DescribeFormats(int level)
    {
        Type[] types =
            [.. typeof(CommandKind).Assembly.GetTypes(), .. typeof(Introduction).Assembly.GetTypes(), .. typeof(Tenant).Assembly.GetTypes()];
        foreach (var name in NumberTypes.Concat(level < 5 ? [] : Level5NumberTypes).Concat(level < 6 ? [] : Level6NumberTypes))
        {
            foreach (var field in types.Single(t => t.Name == name).GetFields(Statics).Where(f => f.IsLiteral))
                yield return $"{name}.{field.Name} = {field.GetRawConstantValue()}";
        }

        foreach (var role in Enum.GetValues<TokenRole>())
            yield return $"TokenRole.{role} = {TokenRoles.NameOf(role)}";

        var formats = types.SelectMany(t => t.GetFields(Statics))
            .Where(f => f.FieldType == typeof(FileFormat)).Select(f => (FileFormat)f.GetValue(null)!);
        foreach (var format in formats)
        {
            foreach (var version in Enumerable.Range(0, 100).Where(v => format.Reads(format.Head((uint)v))))
                yield return $"file {format.Name}, version {version}: {Convert.ToHexStringLower(format.Head((uint)version))}";
        }

        yield return $"snapshot, version {SnapshotVersions.Known.VersionAt(level)}";
        for (var version = 1; version <= Introduction.Version; version++)
            yield return $"protocol, version {version}";
    }

    private static string Digest(ReadOnlySpan<byte> bytes) => Convert.ToHexStringLower(SHA256.HashData(bytes), 0, 4);
}
