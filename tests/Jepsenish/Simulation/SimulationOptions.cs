using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// Options of a run, derived from its seed so that every seed has its own mix (Groce et al., "Swarm Testing", ISSTA 2012), or read from a
/// scenario file. Seed and options determine all events.
/// </summary>
internal sealed record SimulationOptions
{
    /// <summary>Number of a stream that gives hashes to none of the seeds that were kept before the workload existed.</summary>
    private const ulong HashStream = 4386;

    /// <summary>The same for work queues.</summary>
    private const ulong QueueStream = 9;

    /// <summary>The same for rollbacks.</summary>
    private const ulong RollbackStream = 85;

    /// <summary>The same for the order of writes.</summary>
    private const ulong OrderStream = 11142;

    /// <summary>The same for <see cref="FollowsData"/>.</summary>
    private const ulong SizesStream = 100737;

    /// <summary>The same for clients without data.</summary>
    private const ulong RemoteStream = 254;

    /// <summary>The same for the delays of a cloud.</summary>
    private const ulong DelayStream = 3580;

    /// <summary>Seed of all random choices.</summary>
    public required ulong Seed { get; init; }

    /// <summary>Number of nodes, 1 to 7.</summary>
    public int Nodes { get; init; } = 3;

    /// <summary>Number of groups, 1 to 32.</summary>
    public int Groups { get; init; } = 1;

    /// <summary>Number of shards per node. With one shard, its thread also writes the log.</summary>
    public int Shards { get; init; } = 1;

    /// <summary>True if a node that starts again may have another number of shards.</summary>
    public bool ChangesShards { get; init; }

    /// <summary>Number of clients with one request at a time each.</summary>
    public int Clients { get; init; } = 6;

    /// <summary>Workloads, assigned to the clients in turn.</summary>
    public WorkloadKinds Workloads { get; init; } = WorkloadKinds.All;

    /// <summary>Number of keys per workload and group.</summary>
    public int Keys { get; init; } = 3;

    /// <summary>Requests per thousand after which a client changes to another node.</summary>
    public int RoamPerMille { get; init; } = 10;

    /// <summary>Maximum pause between two requests of a client.</summary>
    public long ThinkTime { get; init; } = 20 * Millisecond;

    /// <summary>
    /// Maximum idle time of a client. Requests then come in bursts, so that many meet and groups become quiescent, and the time between
    /// bursts is cheap to simulate.
    /// </summary>
    public long IdleTime { get; init; }

    /// <summary>Duration of the workload and the faults.</summary>
    public long Duration { get; init; } = 8 * Second;

    /// <summary>Size of a log segment.</summary>
    public int SegmentBytes { get; init; } = 64 << 10;

    /// <summary>Log size above which live records of the oldest segment are copied.</summary>
    public int RewriteAboveBytes { get; init; } = 256 << 20;

    /// <summary>Applied bytes between two checkpoints.</summary>
    public int CheckpointBytes { get; init; } = 64 << 10;

    /// <summary>Log bytes retained before a checkpoint for slow followers.</summary>
    public int RetainedLogBytes { get; init; } = 64 << 10;

    /// <summary>True if segments, checkpoints and the retained log follow the size of the data, as with default settings.</summary>
    public bool FollowsData { get; init; }

    /// <summary>Memory for a node's change history.</summary>
    public int HistoryBytes { get; init; } = 64 << 20;

    /// <summary>Work of a slice on the first node. It differs between nodes, which therefore interrupt a command at different points.</summary>
    public int SliceWork { get; init; } = 1024;

    /// <summary>Size of a snapshot chunk.</summary>
    public int ChunkBytes { get; init; } = 4 << 10;

    /// <summary>Maximum frame size between real nodes.</summary>
    public const int RealFrameBytes = 64 << 20;

    /// <summary>Maximum frame size between nodes, unless a replica needs a snapshot after the faults.</summary>
    public int FrameBytes { get; init; } = RealFrameBytes;

    /// <summary>Maximum bytes that wait for a connection between nodes before frames are dropped.</summary>
    public int QueuedBytes { get; init; } = 64 << 20;

    /// <summary>Maximum unanswered bytes of forwarded commands per group.</summary>
    public int ForwardedBytes { get; init; } = 8 << 20;

    /// <summary>Maximum bytes of frames that wait for a shard.</summary>
    public int InboxBytes { get; init; } = 256 << 20;

    /// <summary>Size at which a shard submits a log batch before the end of its turn.</summary>
    public int BatchBytes { get; init; } = 64 << 20;

    /// <summary>Writes per thousand that are transactions with several values of <see cref="LargeBytes"/>.</summary>
    public int LargePerMille { get; init; }

    /// <summary>Length of a large value.</summary>
    public int LargeBytes { get; init; } = 4 << 10;

    /// <summary>Pieces of replies per thousand after which a client stops reading for a while.</summary>
    public int SlowReadsPerMille { get; init; }

    /// <summary>Bytes of unread results above which no further request of a client starts.</summary>
    public int ReplyBytes { get; init; } = 16 << 20;

    /// <summary>Maximum bytes of entries in a message.</summary>
    public int AppendBytes { get; init; } = 1 << 20;

    /// <summary>Memory for applied entries. Older ones are read from the log.</summary>
    public int CachedBytes { get; init; } = 1 << 20;

    /// <summary>Maximum unacknowledged messages per follower.</summary>
    public int InflightMessages { get; init; } = 256;

    /// <summary>Idle time after which a leader becomes quiescent; 0 for never.</summary>
    public long QuiesceAfter { get; init; } = 2 * Second;

    /// <summary>Time for which a node must be connected and willing before its groups return to it.</summary>
    public long SteadyBeforeLeading { get; init; } = 5 * Second;

    /// <summary>See <see cref="RaftKv.Consensus.Raft.RaftOptions.LeaderLeaseDuration"/>.</summary>
    public long LeaderLeaseDuration { get; init; } = 10 * Millisecond;

    /// <summary>See <see cref="RaftKv.Consensus.Raft.RaftOptions.IsLeaseAdaptive"/>.</summary>
    public bool IsLeaseAdaptive { get; init; } = true;

    /// <summary>Maximum uncommitted bytes that a leader accepts.</summary>
    public int UncommittedBytes { get; init; } = 64 << 20;

    /// <summary>Maximum size of a normal value in bytes.</summary>
    public int ValueBytes { get; init; } = 64;

    /// <summary>Election timeout of the nodes. Connections between them have the time limits that belong to it.</summary>
    public long ElectionTimeout { get; init; } = 300 * Millisecond;

    /// <summary>True if each connection between nodes begins with the round trips of TLS and of the proof of membership.</summary>
    public bool HasTlsRoundTrips { get; init; }

    /// <summary>Minimum network delay.</summary>
    public long MinDelay { get; init; } = 30 * Microsecond;

    /// <summary>Maximum network delay.</summary>
    public long MaxDelay { get; init; } = 300 * Microsecond;

    /// <summary>Maximum duration of a sync on a healthy disk.</summary>
    public long SyncTime { get; init; } = 500 * Microsecond;

    /// <summary>Minimum time until a batch is durable. If null, a batch also joins a sync that is in progress.</summary>
    public long? MinSyncTime { get; init; }

    /// <summary>Node whose links and disk are slow for the whole run; 0 for none.</summary>
    public ulong SlowNode { get; init; }

    /// <summary>Delay that <see cref="SlowNode"/> adds to each direction of its links.</summary>
    public const long SlowNodeDelay = 20 * Millisecond;

    /// <summary>Time that <see cref="SlowNode"/> adds to each sync.</summary>
    public const long SlowNodeSyncTime = 20 * Millisecond;

    /// <summary>True if the only shard of a node waits for its log writes, as on systems without asynchronous writes.</summary>
    public bool WritesHoldShard { get; init; }

    /// <summary>Maximum drift of the clocks in parts per million. The stated bound is 20,000.</summary>
    public int DriftPerMillion { get; init; }

    /// <summary>Node whose clock is slow by <see cref="DriftPerMillion"/> while all others are fast; 0 for random drifts.</summary>
    public ulong SlowClock { get; init; }

    /// <summary>
    /// Time at which the cluster is raised to the current feature level. Until then its groups behave like those of the first release.
    /// </summary>
    public long UpgradedAt { get; init; } = long.MaxValue;

    /// <summary>True if clients append by a custom command, once the cluster has its feature level.</summary>
    public bool UsesCustomCommands { get; init; }

    /// <summary>Initial errors of the nodes' wall clocks in milliseconds; empty for none.</summary>
    public IReadOnlyList<long> ClockErrors { get; init; } = [];

    /// <summary>
    /// True for runs in which all nodes are repeatedly stopped for minutes, with no other faults than changed wall clocks long before.
    /// Times to live, then up to half an hour, must remain exact.
    /// </summary>
    public bool HasLongStops { get; init; }

    /// <summary>Faults in the order of their time.</summary>
    public IReadOnlyList<PlannedFault> Faults { get; init; } = [];

    /// <summary>Nodes per thousand whose data is encrypted.</summary>
    public int EncryptedPerMille { get; init; }

    /// <summary>True if clients use tenants whose partitions move.</summary>
    public bool MovesPartitions { get; init; }

    /// <summary>True if <see cref="Order.OrderScenario"/> runs in the place of clients.</summary>
    public bool IsOrderScenario { get; init; }

    /// <summary>Number of nodes that stay broken at the end.</summary>
    public int BrokenForGood { get; init; }

    /// <summary>True if a fault fills the memory budget of a node.</summary>
    [JsonIgnore]
    public bool MayLackMemory => Faults.Any(fault => fault.Kind == FaultKind.ShortMemory);

    /// <summary>Short name of the run: the first bytes of a hash over all options.</summary>
    [JsonIgnore]
    public string Name => Convert.ToHexStringLower(SHA256.HashData(JsonSerializer.SerializeToUtf8Bytes(this)))[..8];

    /// <summary>Derives the options of a seed.</summary>
    public static SimulationOptions Draw(ulong seed)
    {
        var random = Randomness.Fork(seed, "options");
        var nodes = random.Pick([3, 3, 3, 3, 5, 5, 3, 1, 2, 4, 7]);
        // Many groups on many nodes are the most expensive and reveal little.
        var groups = random.Pick([1, 1, 1, 2, 3, 5, 8, nodes < 5 || random.Chance(250) ? 32 : 4]);
        var options = new SimulationOptions
        {
            Seed = seed,
            Nodes = nodes,
            Groups = groups,
            Shards = random.Pick([1, 1, 2, 3]),
            ChangesShards = Randomness.Fork(seed, "shards").Chance(100),
            Clients = random.Between(2, 10),
            Workloads = random.Pick([WorkloadKinds.All, WorkloadKinds.All, WorkloadKinds.Registers, WorkloadKinds.Lists,
                WorkloadKinds.Registers | WorkloadKinds.Lists, WorkloadKinds.Bank | WorkloadKinds.Expiry,
                WorkloadKinds.Locks | WorkloadKinds.Registers]),
            Keys = random.Between(1, 4),
            RoamPerMille = random.Pick([10, 10, 300]),
            ThinkTime = random.Pick([2 * Millisecond, 10 * Millisecond, 40 * Millisecond]),
            IdleTime = random.Pick([500 * Millisecond, 1 * Second, 2 * Second]),
            Duration = random.Time(3, 10) * Second,
            SegmentBytes = random.Pick([8 << 10, 16 << 10, 64 << 10, 256 << 10]),
            RewriteAboveBytes = random.Pick([0, 0, 64 << 10, 256 << 20]),
            CheckpointBytes = random.Pick([1 << 10, 4 << 10, 16 << 10, 1 << 20]),
            RetainedLogBytes = random.Pick([0, 0, 1 << 10, 16 << 10, 1 << 20]),
            FollowsData = Randomness.Fork(seed, "sizes", SizesStream).Chance(300),
            SliceWork = Randomness.Fork(seed, "slices").Pick([8, 24, 64, 1024, 1024]),
            ChunkBytes = random.Pick([64, 512, 64 << 10]),
            AppendBytes = random.Pick([1, 256, 1 << 20, 1 << 20]),
            CachedBytes = random.Pick([0, 1 << 10, 1 << 20]),
            InflightMessages = random.Pick([1, 2, 256]),
            QuiesceAfter = random.Pick([0, 300 * Millisecond, 300 * Millisecond, 2 * Second]),
            LeaderLeaseDuration = random.Chance(200) ? 0 : 10 * Millisecond,
            UncommittedBytes = random.Pick([512, 64 << 20, 64 << 20, 64 << 20]),
            ValueBytes = random.Pick([16, 64, 1024, 4096]),
            MinDelay = random.Pick([10 * Microsecond, 100 * Microsecond]),
            MaxDelay = random.Pick([200 * Microsecond, 2 * Millisecond, 20 * Millisecond]),
            SyncTime = random.Pick([100 * Microsecond, 1 * Millisecond, 5 * Millisecond]),
            DriftPerMillion = random.Pick([0, 100, 10_000]),
            BrokenForGood = random.Chance(300) ? random.Below(((nodes - 1) / 2) + 1) : 0,
        };
        options = DrawLarge(options);
        options = options with { SteadyBeforeLeading = Randomness.Fork(seed, "steady").Pick([5 * Second, 200 * Millisecond, 50 * Millisecond]) };
        if (options.LeaderLeaseDuration > 0 && Randomness.Fork(seed, "leases").Chance(500))
            options = options with { LeaderLeaseDuration = 90 * Millisecond, IsLeaseAdaptive = false };
        options = options with { MovesPartitions = groups is > 1 and <= 8 && Randomness.Fork(seed, "partitions").Chance(500) };
        // Only transactions, so that many conflict.
        if (options.MovesPartitions && Randomness.Fork(seed, "transactions").Chance(400))
            options = options with { Workloads = WorkloadKinds.Bank | WorkloadKinds.Lists };
        var notifications = Randomness.Fork(seed, "subscriptions");
        if (notifications.Chance(100))
        {
            var others = notifications.Pick<WorkloadKinds>([0, WorkloadKinds.Registers, WorkloadKinds.Lists]);
            options = options with { Workloads = WorkloadKinds.Notifications | others };
        }


        var tenants = Randomness.Fork(seed, "tokens");
        if (tenants.Chance(100))
            options = options with { Workloads = WorkloadKinds.Tenants | tenants.Pick<WorkloadKinds>([0, WorkloadKinds.Registers]) };
        options = DrawWatches(options, Randomness.Fork(seed, "watches")) with { WritesHoldShard = Randomness.Fork(seed, "writes").Chance(400) };
        options = options with
        {
            Faults = FaultPlan.Draw(options, random),
            ClockErrors = DrawClockErrors(nodes, Randomness.Fork(seed, "clock errors"))
        };
        options = options with { UpgradedAt = Randomness.Fork(seed, "upgrade").Pick([0, 0, 2 * Second, 5 * Second, long.MaxValue]) };
        options = DrawCuts(options, Randomness.Fork(seed, "cuts"));
        if (options.Workloads.HasFlag(WorkloadKinds.Cuts) && Randomness.Fork(seed, "restores").Chance(500))
            options = WithRestores(options);
        var (hashes, queues) = (Randomness.Fork(seed, "hashes", HashStream), Randomness.Fork(seed, "queues", QueueStream));
        if (hashes.Chance(100))
            options = WithDataTypes(options, WorkloadKinds.Hashes | WorkloadKinds.Collections, hashes);
        else if (queues.Chance(50))
            options = WithDataTypes(options, WorkloadKinds.Queues, queues);
        else if (Randomness.Fork(seed, "rollbacks", RollbackStream) is var rollbacks && rollbacks.Chance(50))
            options = WithRollbacks(options, rollbacks);
        options = DrawOrder(options, Randomness.Fork(seed, "ordered writes", OrderStream));
        if (Randomness.Fork(seed, "remote", RemoteStream) is var remote && remote.Chance(100))
            options = WithRemoteClients(options, remote);
        options = options with { UsesCustomCommands = Randomness.Fork(seed, "custom commands").Chance(300) };
        options = options with { EncryptedPerMille = Randomness.Fork(seed, "encryption").Pick([0, 0, 0, 500, 1000]) };
        options = options with { HasTlsRoundTrips = Randomness.Fork(seed, "TLS").Chance(200) };
        options = AtTheDriftBound(options, Randomness.Fork(seed, "drift bound"));
        options = OnSlowNetwork(options, Randomness.Fork(seed, "slow network"));
        options = InCloud(options, Randomness.Fork(seed, "delays", DelayStream));
        return Randomness.Fork(seed, "long stops").Chance(30) ? WithLongStops(options) : options;
    }

    /// <summary>Returns these options with round trips and syncs that take the given nanoseconds, or up to a tenth less.</summary>
    public SimulationOptions WithDelays(long roundTrip, long sync) =>
        this with { MinDelay = roundTrip * 9 / 20, MaxDelay = roundTrip / 2, MinSyncTime = sync * 9 / 10, SyncTime = sync };

    /// <summary>Makes a run with the delays between zones or regions, cloud disks and default timeouts. A third of them have a slow node.</summary>
    private static SimulationOptions InCloud(SimulationOptions options, SeededRandom random)
    {
        if (!random.Chance(200) || options.LargePerMille > 0 || options.SlowClock != 0 || options.MinDelay >= Millisecond)
            return options;
        return WithLargeMessages(options).WithDelays(random.Pick([2, 30, 150]) * Millisecond, random.Pick([5, 20]) * Millisecond) with
        {
            SlowNode = random.Chance(333) ? (ulong)random.Between(1, options.Nodes) : 0,
        };
    }

    /// <summary>With long delays, a snapshot in small messages would take minutes.</summary>
    private static SimulationOptions WithLargeMessages(SimulationOptions options) =>
        options with { AppendBytes = 1 << 20, InflightMessages = 256, ChunkBytes = 64 << 10 };

    /// <summary>Makes a run with nodes far from each other, and an election timeout that fits.</summary>
    private static SimulationOptions OnSlowNetwork(SimulationOptions options, SeededRandom random) =>
        options.LargePerMille > 0 || !random.Chance(50) ? options : WithLargeMessages(options) with
        {
            MinDelay = 50 * Millisecond,
            MaxDelay = 100 * Millisecond,
            ElectionTimeout = 1500 * Millisecond,
            // The shortest locks end before their grant arrives.
            Workloads = (options.Workloads & ~WorkloadKinds.Locks) | WorkloadKinds.Registers,
        };

    /// <summary>
    /// Makes a run with long stops. Wall clocks are initially wrong by up to an hour and corrected while the nodes run, so that the log
    /// times differ from them. Then no node runs for up to a quarter of an hour. Between two faults the nodes have time to record the
    /// clocks.
    /// </summary>
    private static SimulationOptions WithLongStops(SimulationOptions options)
    {
        var random = Randomness.Fork(options.Seed, "long stops of all");
        var faults = new List<PlannedFault>();
        var at = 4 * Second;
        for (var stops = random.Between(1, 3); stops > 0; stops--)
        {
            if (random.Chance(700))
            {
                faults.Add(New(FaultKind.ClockJump, 0));
                at += 4 * Second;
            }

            var time = random.Time(5, random.Pick([30, 900])) * Second;
            faults.Add(New(FaultKind.LongStopOfAll, time));
            at += time + (8 * Second);
        }

        var errors = random.Chance(500)
            ? Enumerable.Repeat(random.Time(-3_600_000, 3_600_000), options.Nodes) : Enumerable.Range(0, options.Nodes)
            .Select(_ => random.Time(-3_600_000, 3_600_000));
        return options with
        {
            HasLongStops = true,
            Faults = faults,
            Duration = at,
            ClockErrors = [.. errors],
            Workloads = WorkloadKinds.Expiry | WorkloadKinds.Registers,
            MovesPartitions = false,
            BrokenForGood = 0,
        };

        PlannedFault New(FaultKind kind, long time) => new(at, kind, (ulong)random.Between(1, options.Nodes), 1, time, random.Next());
    }

    private static SimulationOptions DrawWatches(SimulationOptions options, SeededRandom random) =>
        random.Chance(300) ? options with
        {
            Workloads = options.Workloads | WorkloadKinds.Watches,
            HistoryBytes = random.Pick([16 << 10, 64 << 10, 64 << 20, 64 << 20])
        } : options;

    /// <summary>Checks the order of writes in some of the runs that have moves and none of the rare workloads.</summary>
    private static SimulationOptions DrawOrder(SimulationOptions options, SeededRandom random) =>
        !options.MovesPartitions || (options.Workloads & ~(WorkloadKinds.All | WorkloadKinds.Watches)) != 0 || !random.Chance(250)
            ? options : options with
            {
                Workloads = WorkloadKinds.Order | random.Pick<WorkloadKinds>([0, WorkloadKinds.Registers, WorkloadKinds.Bank]),
                Clients = Math.Max(options.Clients, 4),
                UpgradedAt = 0,
                Faults = WithFramesInOrder(options.Faults),
            };

    /// <summary>Makes a run in which most clients use a <c>RaftKvClient</c>, while the partitions of their tenants move.</summary>
    private static SimulationOptions WithRemoteClients(SimulationOptions options, SeededRandom random)
    {
        options = options with
        {
            Workloads = WorkloadKinds.Remote | random.Pick([
                WorkloadKinds.All & ~WorkloadKinds.Expiry, WorkloadKinds.Registers, WorkloadKinds.Lists, WorkloadKinds.Bank | WorkloadKinds.Lists,
                WorkloadKinds.Locks, WorkloadKinds.Order | WorkloadKinds.Lists]),
            Groups = Math.Clamp(options.Groups, 2, 3),
            Clients = Math.Max(options.Clients, 6),
            MovesPartitions = true,
            UpgradedAt = 0,
        };
        return options with { Faults = WithFramesInOrder(FaultPlan.Draw(options, random)) };
    }

    /// <summary>Adds cuts through several groups, whose partitions move.</summary>
    private static SimulationOptions DrawCuts(SimulationOptions options, SeededRandom random) =>
        !options.MovesPartitions || !random.Chance(200) ? options : options with
        {
            Workloads = WorkloadKinds.Cuts | random.Pick<WorkloadKinds>([0, 0, WorkloadKinds.Bank, WorkloadKinds.Lists]),
            UpgradedAt = 0,
        };

    /// <summary>
    /// Makes a run with collections or queues in the place of the other workloads. In most of them partitions move, and some have backups.
    /// </summary>
    private static SimulationOptions WithDataTypes(SimulationOptions options, WorkloadKinds workloads, SeededRandom random)
    {
        var share = random.Below(1000);
        options = options with
        {
            Workloads = workloads,
            Clients = Math.Max(options.Clients, 4),
            UpgradedAt = random.Pick([0, 0, 0, Second]),
        };
        if (share < 200)
            return options;
        options = options with { Groups = Math.Clamp(options.Groups, 2, 3), MovesPartitions = true };
        options = options with { Faults = FaultPlan.Draw(options, random) };
        return share < 750 ? options : WithRestores(options with { UpgradedAt = 0 });
    }

    /// <summary>Returns the nodes and faults of a seed, with clients that send mixed pipelines. In most runs partitions move and split.</summary>
    public static SimulationOptions DrawPipelines(ulong seed)
    {
        var options = Draw(seed);
        // A run with long stops keeps its faults. With other faults, its clients would work for the whole length of the stops.
        options = options.HasLongStops ? options with { UpgradedAt = 0 }
            : WithDataTypes(options, WorkloadKinds.Pipelines, Randomness.Fork(seed, "pipelines"));
        return options with { Workloads = WorkloadKinds.Pipelines, Faults = WithFramesInOrder(options.Faults) };
    }

    /// <summary>Returns a run whose clients send most commands as scripts. Every fourth seed has pipelines.</summary>
    public static SimulationOptions DrawScripts(ulong seed)
    {
        var options = Draw(seed);
        if (seed % 4 == 0 || options.Workloads.HasFlag(WorkloadKinds.Remote))
            options = DrawPipelines(seed);
        return options with { Workloads = options.Workloads | WorkloadKinds.Scripts, UpgradedAt = 0 };
    }

    /// <summary>
    /// Returns a run with transactions on ranges. Every fifth seed has the nodes and faults of a general run. The others have those of the short
    /// scenario for the order of writes, in which far more transactions meet.
    /// </summary>
    public static SimulationOptions DrawRanges(ulong seed)
    {
        var random = Randomness.Fork(seed, "ranges");
        var options = Order.OrderScenario.Draw(seed);
        options = seed % 5 == 0 && Draw(seed) is { HasLongStops: false } general
            ? WithRollbacks(WithLargeMessages(general), random)
            : options with { IsOrderScenario = false, Faults = [.. options.Faults.Select(fault => fault with { At = fault.At + Second })] };
        return options with
        {
            Workloads = WorkloadKinds.Ranges | (random.Chance(400) ? WorkloadKinds.Remote : 0),
            Clients = random.Between(3, 6),
            ThinkTime = random.Pick([10, 40]) * Millisecond,
            MovesPartitions = true,
            Faults = WithFramesInOrder(options.Faults),
        };
    }

    /// <summary>Forwarded writes keep their order only if a connection delivers its frames in order, as ITransport promises.</summary>
    private static PlannedFault[] WithFramesInOrder(IReadOnlyList<PlannedFault> faults) =>
        [.. faults.Select(f => f.Kind == FaultKind.LossyNetwork ? f with { Kind = FaultKind.CorruptingNetwork } : f)];

    /// <summary>Makes a run with rollbacks, in some beside another tenant of the same groups. Its clients are never idle.</summary>
    private static SimulationOptions WithRollbacks(SimulationOptions options, SeededRandom random)
    {
        options = WithRestores(options) with
        {
            Workloads = WorkloadKinds.Rollbacks | random.Pick<WorkloadKinds>([0, 0, WorkloadKinds.Bank]),
            Groups = Math.Clamp(options.Groups, 2, 4),
            Clients = Math.Max(options.Clients, 7),
            ThinkTime = 40 * Millisecond,
            IdleTime = 0,
            MovesPartitions = false,
            UpgradedAt = 0,
        };
        return options with { Faults = FaultPlan.Draw(options, random) };
    }

    /// <summary>Adds restores. Their commands have up to 128 KiB, so frames have their real limits.</summary>
    private static SimulationOptions WithRestores(SimulationOptions options)
    {
        var limits = new SimulationOptions { Seed = options.Seed };
        return options with
        {
            Workloads = options.Workloads | WorkloadKinds.Restores,
            Clients = Math.Max(options.Clients, 4),
            FrameBytes = limits.FrameBytes,
            QueuedBytes = limits.QueuedBytes,
            InboxBytes = limits.InboxBytes,
        };
    }

    /// <summary>Returns the options of another cluster, into which a backup of this run's cluster is restored.</summary>
    public SimulationOptions ForRestore()
    {
        var random = Randomness.Fork(Seed, "restore");
        var options = this with
        {
            Seed = random.Next(),
            Nodes = random.Pick([.. new[] { 1, 3, 4, 5 }.Where(n => n != Nodes)]),
            Groups = random.Pick([.. new[] { 1, 2, 3, 6 }.Where(n => n != Groups)]),
            Clients = 2,
            Workloads = WorkloadKinds.Restores,
            MovesPartitions = false,
            Duration = random.Time(1, 4) * Second,
            ClockErrors = [],
            BrokenForGood = 0,
        };
        // The writes to an isolated leader, and the mark of a wrong state, are keys of the default tenant, which must be empty for a restore.
        return options with
        {
            Faults = [.. FaultPlan.Draw(options, random).Where(f => f.Kind is not (FaultKind.IsolatedLeader or FaultKind.WrongState))],
        };
    }

    /// <summary>Returns initial errors of wall clocks, by hours or years, for one node, a minority or all nodes.</summary>
    private static List<long> DrawClockErrors(int nodes, SeededRandom random)
    {
        var wrong = random.Pick([0, 0, 1, 1, (nodes - 1) / 2, nodes]);
        var error = random.Pick([1, -1]) * random.Pick([30_000L, 3_600_000, 24 * 3_600_000, 10L * 365 * 24 * 3_600_000]);
        var first = random.Below(nodes);
        return wrong == 0 ? [] : [.. Enumerable.Range(0, nodes).Select(i => (i - first + nodes) % nodes < wrong ? error : 0)];
    }

    /// <summary>
    /// Makes a run at the drift bound: one clock is as slow and all others as fast as leases allow, and everything else is quick. The
    /// leader's connections break. If it has the slow clock, its lease must end just before the others elect another leader.
    /// </summary>
    private static SimulationOptions AtTheDriftBound(SimulationOptions options, SeededRandom random)
    {
        if (options.Nodes < 3 || !random.Chance(120))
            return options;
        var resets = Enumerable.Range(1, 8)
            .Select(i => new PlannedFault(i * 900 * Millisecond, FaultKind.ResetLinks, 0, (uint)random.Between(1, options.Groups),
                random.Time(200 * Millisecond, 500 * Millisecond), random.Next()));
        return options with
        {
            DriftPerMillion = 10_000,
            SlowClock = (ulong)random.Between(1, options.Nodes),
            LeaderLeaseDuration = 90 * Millisecond,
            Duration = 8 * Second,
            MinDelay = 5 * Microsecond,
            MaxDelay = 10 * Microsecond,
            SyncTime = 20 * Microsecond,
            Faults = [.. resets],
        };
    }

    /// <summary>
    /// Adds large values and transactions with several of them, with limits of similar size. One value in a command, an entry or a snapshot
    /// fits a frame; several may not.
    /// </summary>
    private static SimulationOptions DrawLarge(SimulationOptions options)
    {
        var random = Randomness.Fork(options.Seed, "large");
        if (!random.Chance(300))
            return options;
        var frame = random.Pick([32 << 10, 48 << 10, 64 << 10]);
        return options with
        {
            FrameBytes = frame,
            QueuedBytes = frame * random.Pick([2, 4, 16]),
            ForwardedBytes = random.Pick([1, 16 << 10, 64 << 10]),
            InboxBytes = frame * random.Pick([1, 4]),
            BatchBytes = random.Pick([1, 4 << 10, 64 << 20]),
            LargePerMille = random.Pick([20, 100, 300]),
            LargeBytes = frame / random.Pick([3, 5, 9]),
            // The results retained by a session form one record of a snapshot, which would exceed these small frames. So all followers
            // catch up from the log.
            RetainedLogBytes = 1 << 30,
            FollowsData = false,
            SlowReadsPerMille = random.Pick([0, 20, 200]),
            ReplyBytes = random.Pick([1, 16 << 10, 16 << 20]),
        };
    }
}
