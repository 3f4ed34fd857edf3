using System.Runtime.CompilerServices;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting;

/// <summary>
/// Options of a node. The defaults start a single node, which others can join later. A node of a larger cluster needs
/// <see cref="NodeName"/>, <see cref="DataDirectory"/> and <see cref="Members"/>. A node copies its options when it is
/// created: later changes have no effect on it.
/// </summary>
/// <remarks>
/// A setter throws an <see cref="ArgumentException"/> if its value is out of range. <see cref="Validate"/> checks the
/// options that depend on each other. It runs at each start.
/// </remarks>
public sealed class RaftKvOptions
{
    internal const int DefaultReplicationFactor = 3;

    /// <inheritdoc cref="Cluster.MemberDirectory.MaxMembers"/>
    internal const int MaxMembers = 31;

    /// <inheritdoc cref="Backup.BackupOptions.MinBytesPerSecond"/>
    internal const long MinBackupRate = 1_000_000;

    internal const string NameRule = "1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone";

    /// <summary>Name of a node whose options have neither a name nor members.</summary>
    private const string NameAlone = "n1";

    /// <summary>Where <see cref="MasterKey"/> comes from, in words for a message.</summary>
    internal string KeySource { get; set; } = "the option MasterKey";

    private const string MemoryRule = "64 MiB or more, or 0 for the default";
    private const string AddressRule = "HOST:PORT";
    private const string AllowPlainPeers = "allow", PeerTlsRule = "allow or require";

    /// <summary>Provides the defaults of the Raft times.</summary>
    private static readonly RaftOptions Raft = new() { Self = 1 };

    private JoinAddresses? _join;
    private ChosenSize _leaderLeaseTicks = new(ToTime(Raft.LeaderLeaseDuration).Ticks);
    private ChosenSize _logSegmentBytes = new(64L << 20);
    private ChosenSize _storeMemoryBytes = new(MemoryDefaults.StoreBytes(MemoryDefaults.Available));
    private ChosenSize _checkpointBytes = new(256L << 20);
    private ChosenSize _retainedLogBytes = new(64L << 20);
    private ChosenSize _changeHistoryBytes = new(MemoryDefaults.HistoryBytes(MemoryDefaults.Available));

    /// <summary>
    /// Name of this node, one of the members. Defaults to n1 for a single node. Allowed: 1 to 64 characters of A-Z a-z 0-9 _ . -,
    /// but not . or .. alone.
    /// </summary>
    [Setting(
        "Name of this node, one of the members",
        Key = "id", Placeholder = "NAME", Allowed = NameRule, EmbeddedDefault = "n1 for a single node", HasVariable = false)]
    public string NodeName { get; set; } = "";

    /// <summary>Directory for this node's data, created if missing. Defaults to ./raftkv-data.</summary>
    /// <remarks>
    /// Each node needs a directory of its own. ~ and $HOME at the start of the path stand for the user's home directory.
    /// Other variables are refused.
    /// </remarks>
    [Setting(
        "Directory for this node's data, created if missing",
        Key = "data", Placeholder = "DIR", EmbeddedDefault = "./raftkv-data", HasVariable = false)]
    public string DataDirectory { get; set => field = HomePath.Resolve(value ?? "", nameof(DataDirectory)); } = "./raftkv-data";

    /// <summary>
    /// Nodes that create the cluster, each with the address at which its peers reach it. Defaults to this node alone.
    /// </summary>
    /// <remarks>
    /// Without members, the node uses the address of its last start, or a free port of 127.0.0.1. That is allowed for a
    /// node without a name, and for one that joins a cluster on this machine. So a node of a larger cluster cannot create
    /// a cluster of its own because its list of members was forgotten.
    /// <para>
    /// The list includes this node, and every node gets the same names. 1, 3, 5 or 7 nodes make sense. The nodes create
    /// the cluster once all of them are connected. Until then they serve no requests, and all of them need the same
    /// addresses or the same <see cref="ClusterName"/>. A single node can have port 0: each start takes a free port.
    /// </para>
    /// <para>
    /// After that, the list is an address book. It can have new addresses, and it needs this node only. The node connects
    /// to missing members at their last known address. Add a node with <see cref="Join"/>. A member that has lost its data
    /// asks the listed nodes to admit it again, and its start waits until they can.
    /// </para>
    /// </remarks>
    [Setting(
        "Nodes that create the cluster, each with the address at which its peers reach it",
        Key = "cluster", Placeholder = "NAME=HOST:PORT,...", EmbeddedDefault = "this node alone", HasVariable = false)]
    public IList<RaftKvMember> Members { get; set; } = [];

    /// <summary>
    /// Name that tells this cluster from others, fixed when the cluster is created. Defaults to none. Allowed: 1 to 64
    /// characters of A-Z a-z 0-9 _ . -, but not . or .. alone.
    /// </summary>
    /// <remarks>
    /// All nodes need the same name. Clusters with different names never mix, whatever addresses their nodes have.
    /// Without a name, a cluster is identified by the addresses of its first members.
    /// </remarks>
    [Setting(
        "Name that tells this cluster from others, fixed when the cluster is created",
        Placeholder = "NAME", Allowed = NameRule, HasVariable = false)]
    public string? ClusterName { get; set => field = Allowed.If(value is null || IsName(value), value, NameRule); }

    /// <summary>
    /// Where a new node finds its cluster: the address of a member, or all nodes as dns:NAME:PORT or as a list. Defaults to none.
    /// </summary>
    /// <remarks>
    /// The option can stay for later starts: a member that finds no leader asks there for the addresses of the others.
    /// <see cref="Members"/> needs this node only. The node replaces a member of the same name that the cluster cannot
    /// reach, if each of its groups has a majority without it: this is how a node that has lost its disk returns.
    /// <para>
    /// With <c>dns:NAME:PORT</c>, or with two or more addresses and commas, the node asks all addresses until it has a cluster. It joins the
    /// cluster of any of them. If all of them answer and none has a cluster, <see cref="ExpectedNodes"/> or more empty nodes create one.
    /// That many empty nodes which see no other node create a cluster of their own. The start fails if the cluster refuses the node for a
    /// reason that does not end by itself, such as another cluster name, or the name of a member that runs at another address.
    /// </para>
    /// <para>
    /// Without <see cref="Members"/>, the address of such a node is its <see cref="ListenAddress"/>. If that is missing or a wildcard, the
    /// address is NODENAME.NAME:PORT, as for a pod of a StatefulSet, and the node listens on all addresses.
    /// </para>
    /// <para>
    /// If such a node is removed, it deletes its data at its next start and joins as a new member. An application whose node is removed
    /// runs on until it is stopped, and is not ready. A node keeps its data and fails if it was replaced, or if the member that removed it
    /// had never met it or ran an earlier version.
    /// </para>
    /// </remarks>
    [Setting(
        "Where a new node finds its cluster: the address of a member, or all nodes as dns:NAME:PORT or as a list",
        Placeholder = AddressRule, IsList = true, HasVariable = false)]
    public string? Join
    {
        get;
        set => (_join, field) = (value is null ? null : JoinAddresses.Parse(value), value);
    }

    /// <summary>
    /// Number of empty nodes that must find each other to create a cluster. Defaults to 3. Allowed: 1 to 31.
    /// </summary>
    /// <remarks>
    /// It counts only with a DNS name or a list in <see cref="Join"/>. Use 1 for development. In a StatefulSet, exactly the pods with the
    /// ordinals from 0 to this number minus 1 create the cluster, and the others join it. A node counts as such a pod if it runs in
    /// Kubernetes (KUBERNETES_SERVICE_HOST is set), its name ends with a hyphen and a number, and its address is that name under the DNS name.
    /// </remarks>
    [Setting(
        "Number of empty nodes that must find each other to create a cluster",
        Minimum = 1, Maximum = MaxMembers, HasVariable = false)]
    public int ExpectedNodes { get; set => field = InRange(value); } = 3;

    /// <summary>
    /// Address at which this node accepts its peers' connections. Defaults to its address in the list of members.
    /// </summary>
    /// <remarks>
    /// Set it if peers reach the node through a proxy or a published port, or to listen on all addresses of the machine:
    /// 0.0.0.0:7001 for IPv4, [::]:7001 or *:7001 for IPv4 and IPv6. It can differ from node to node.
    /// </remarks>
    [Setting(
        "Address at which this node accepts its peers' connections",
        Key = "listen", Placeholder = AddressRule, Default = "its address in the list of members", HasVariable = false)]
    public string? ListenAddress { get; set => field = AddressOrNull(value, AddressUse.ListenForPeers); }

    /// <summary>
    /// File with the secret that all nodes of the cluster share: connections between them then use TLS. Defaults to none.
    /// </summary>
    /// <remarks>
    /// <c>openssl rand -hex 32</c> creates a secret. A file can have two lines: the first secret proves this node's
    /// membership, both are accepted. The node reads the file again every ten seconds.
    /// </remarks>
    [Setting(
        "File with the secret that all nodes of the cluster share: connections between them then use TLS",
        Key = "clusterSecret", Placeholder = "FILE", HasVariable = false)]
    public string? ClusterSecretFile { get; set => field = PathOrNull(value); }

    /// <summary>
    /// PEM file with this node's certificate for connections between nodes, in the place of a secret. Defaults to none.
    /// </summary>
    /// <remarks>
    /// Needs <see cref="PeerKeyFile"/> and <see cref="PeerCaFile"/>. One of the certificate's DNS names is
    /// <see cref="NodeName"/>. The node reads the files again every ten seconds.
    /// </remarks>
    [Setting(
        "PEM file with this node's certificate for connections between nodes, in the place of a secret",
        Key = "peerCert", Placeholder = "FILE", HasVariable = false)]
    public string? PeerCertificateFile { get; set => field = PathOrNull(value); }

    /// <summary>PEM file with the key of that certificate. Defaults to none.</summary>
    [Setting("PEM file with the key of that certificate", Key = "peerKey", Placeholder = "FILE", HasVariable = false)]
    public string? PeerKeyFile { get; set => field = PathOrNull(value); }

    /// <summary>PEM file with the CA that issues the certificates of this cluster's nodes, and no others. Defaults to none.</summary>
    [Setting(
        "PEM file with the CA that issues the certificates of this cluster's nodes, and no others",
        Key = "peerCa", Placeholder = "FILE", HasVariable = false)]
    public string? PeerCaFile { get; set => field = PathOrNull(value); }

    /// <summary>
    /// Whether a node with a secret or a certificate also accepts nodes without TLS. Defaults to require. Allowed: allow or require.
    /// </summary>
    /// <remarks>Use <c>allow</c> only while a running cluster changes to TLS, node by node.</remarks>
    [Setting(
        "Whether a node with a secret or a certificate also accepts nodes without TLS",
        Placeholder = "MODE", Allowed = PeerTlsRule, HasVariable = false)]
    public string PeerTls { get; set => field = Allowed.If(value is AllowPlainPeers or "require", value, PeerTlsRule); } = "require";

    /// <summary>
    /// Lets a new cluster that other machines can reach start without a secret or certificates. Defaults to false.
    /// </summary>
    /// <remarks>Every program that reaches the port between nodes can then read and change all data.</remarks>
    [Setting("Lets a new cluster that other machines can reach start without a secret or certificates", HasVariable = false)]
    public bool InsecurePeers { get; set; }

    /// <summary>Address at which this node accepts .NET clients without data. Defaults to none.</summary>
    /// <remarks>See <see cref="RaftKvClient"/>. Any address but a loopback address needs <see cref="ClientCertificateFile"/>.</remarks>
    [Setting("Address at which this node accepts .NET clients without data", Placeholder = AddressRule, HasVariable = false)]
    public string? ClientAddress { get; set => field = AddressOrNull(value, AddressUse.ListenForClients); }

    /// <summary>PEM file with the certificate that this node shows to .NET clients. Defaults to none.</summary>
    /// <remarks>Needs <see cref="ClientKeyFile"/>. The node reads the files again every ten seconds.</remarks>
    [Setting("PEM file with the certificate that this node shows to .NET clients", Key = "clientCert", Placeholder = "FILE", HasVariable = false)]
    public string? ClientCertificateFile { get; set => field = PathOrNull(value); }

    /// <summary>PEM file with the key of the certificate for .NET clients. Defaults to none.</summary>
    [Setting("PEM file with the key of the certificate for .NET clients", Key = "clientKey", Placeholder = "FILE", HasVariable = false)]
    public string? ClientKeyFile { get; set => field = PathOrNull(value); }

    /// <summary>File with an access token that makes a .NET client an administrator, or two during a rotation. Defaults to none.</summary>
    /// <remarks>The access tokens that the cluster has created work without it. The node reads the file again every ten seconds.</remarks>
    [Setting(
        "File with an access token that makes a .NET client an administrator, or two during a rotation",
        Placeholder = "FILE", HasVariable = false)]
    public string? ClientTokenFile { get; set => field = PathOrNull(value); }

    /// <summary>Maximum number of .NET clients that are connected to this node. Defaults to 1000. Allowed: 1 to 100000.</summary>
    [Setting("Maximum number of .NET clients that are connected to this node", Minimum = 1, Maximum = 100_000, HasVariable = false)]
    public int ClientConnections { get; set => field = InRange(value); } = 1_000;

    /// <summary>
    /// Maximum number of HTTP connections, or of the tenants' open requests with MapRaftKv. Defaults to what memory and open files allow.
    /// Allowed: 0 to 1000000.
    /// </summary>
    /// <remarks>0 stands for the default. The tenants share the limit, and probes and administrators are served beyond it.</remarks>
    [Setting(
        "Maximum number of HTTP connections, or of the tenants' open requests with MapRaftKv",
        Minimum = 0, Maximum = 1_000_000, Default = "what memory and open files allow", HasVariable = false)]
    public int HttpConnections { get; set => field = InRange(value); }

    /// <summary>
    /// Initial number of Raft groups; commands add and remove groups later. Defaults to that of the cluster, 8 in a new one.
    /// Allowed: 1 to 1024.
    /// </summary>
    /// <remarks>
    /// The meta group is not counted. 8 groups spread the leaders over a few nodes and cost next to nothing. 0 stands for
    /// the default. A number that differs from the cluster's is refused.
    /// </remarks>
    [Setting(
        "Initial number of Raft groups; commands add and remove groups later",
        Minimum = 1, Maximum = NodeIdentity.MaxGroups, Default = "that of the cluster, 8 in a new one")]
    public int Groups { get; set => field = value == 0 ? 0 : InRange(value); }

    /// <summary>Number of nodes that hold each group in a new cluster. Defaults to 3. Allowed: 1, 3 or 5.</summary>
    /// <remarks>
    /// 3 replicas survive the loss of one node, 5 the loss of two. A cluster with fewer nodes has the greatest odd number that fits.
    /// In a cluster of two, the second node keeps a spare copy without a vote, unless the number is 1.
    /// <see cref="Cluster.GroupCatalogue.SetReplicationFactorAsync"/> changes the number of an existing cluster; this option does not.
    /// </remarks>
    [Setting("Number of nodes that hold each group in a new cluster", Allowed = "1, 3 or 5")]
    public int ReplicationFactor { get; set => field = Allowed.If(value is 1 or 3 or 5, value, "1, 3 or 5"); } = DefaultReplicationFactor;

    /// <summary>
    /// Zone or rack of this node; the replicas of each group spread over the zones. Defaults to none. Allowed: 1 to 64 characters of
    /// A-Z a-z 0-9 _ . -, but not . or .. alone.
    /// </summary>
    /// <remarks>
    /// An empty text stands for none. The zone can change at any start. <see cref="Cluster.ClusterDescription.Zones"/> says whether the
    /// cluster survives the loss of each zone.
    /// </remarks>
    [Setting("Zone or rack of this node; the replicas of each group spread over the zones", Placeholder = "NAME", Allowed = NameRule)]
    public string? Zone { get; set => field = value is null or "" ? null : Allowed.If(IsName(value), value, NameRule); }

    /// <summary>
    /// Zone whose nodes lead the groups while they can. Defaults to none. Allowed: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or ..
    /// alone.
    /// </summary>
    /// <remarks>Give all nodes the same value. A zone is preferred as long as one of its own members names it here.</remarks>
    [Setting("Zone whose nodes lead the groups while they can", Placeholder = "NAME", Allowed = NameRule)]
    public string? LeaderZone { get; set => field = value is null or "" ? null : Allowed.If(IsName(value), value, NameRule); }

    /// <summary>
    /// Time without contact after which other nodes take over the replicas of a node. Defaults to 10 min. Allowed: 1 s to
    /// 365 days.
    /// </summary>
    /// <remarks>
    /// A machine that restarts is usually back within 10 minutes. A node that returns later gets other replicas. Without
    /// a spare node, replicas stay where they are. A member without replicas is removed after a day, or after this time if it is longer.
    /// </remarks>
    [Setting(
        "Time without contact after which other nodes take over the replicas of a node",
        Minimum = 1_000, Maximum = 365L * 24 * 3600 * 1000, Unit = SettingUnit.Milliseconds)]
    public TimeSpan ReplaceLostNodesAfter { get; set => field = InRange(value); } = TimeSpan.FromMinutes(10);

    /// <summary>
    /// Time for which an empty node without an address to join waits before it replaces the member with its name. Defaults to 5 min.
    /// Allowed: 0 to 365 days.
    /// </summary>
    /// <remarks>
    /// A disk that is mounted late looks like a lost one, and the cluster refuses a replaced directory for good. If the data appears during the
    /// wait, the node goes on with it. Only time in which the cluster has a leader counts.
    /// </remarks>
    [Setting(
        "Time for which an empty node without an address to join waits before it replaces the member with its name",
        Minimum = 0, Maximum = 365L * 24 * 3600 * 1000, Unit = SettingUnit.Milliseconds)]
    public TimeSpan ReplaceEmptyNodesAfter { get; set => field = InRange(value); } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Number of threads that own groups. If it changes, the next start copies groups between them. Defaults to one per two
    /// cores at the first start, then unchanged. Allowed: 0 to 64.
    /// </summary>
    /// <remarks>0 stands for the default.</remarks>
    [Setting(
        "Number of threads that own groups. If it changes, the next start copies groups between them",
        Minimum = 0, Maximum = 64, Default = "one per two cores at the first start, then unchanged")]
    public int Shards { get; set => field = InRange(value); }

    /// <summary>Maximum length of a key. Defaults to 64 KiB. Allowed: 1 byte to 64 KiB.</summary>
    [Setting("Maximum length of a key", Minimum = 1, Maximum = CommandLimits.KeyCeiling, Unit = SettingUnit.Bytes)]
    public int MaxKeyBytes { get; set => field = InRange(value); } = CommandLimits.KeyCeiling;

    /// <summary>Maximum length of a value. Defaults to 16 MiB. Allowed: 64 KiB to 16 MiB.</summary>
    /// <remarks>
    /// Other requests wait while a large value is sent and written. <see cref="Tenants.TenantSettings.MaxValueBytes"/>
    /// sets a lower limit for a tenant. The limit is no lower than that of keys, because Redis clients send both in the
    /// same form.
    /// </remarks>
    [Setting(
        "Maximum length of a value",
        Minimum = CommandLimits.KeyCeiling, Maximum = CommandLimits.ValueCeiling, Unit = SettingUnit.Bytes)]
    public int MaxValueBytes { get; set => field = InRange(value); } = CommandLimits.ValueCeiling;

    /// <summary>
    /// Minimum time without a leader after which a node starts an election. Defaults to 300 ms. Allowed: 50 ms to 1 min.
    /// </summary>
    /// <remarks>
    /// It must be well above the pauses of a busy machine, which last some tens of milliseconds, and several times as
    /// long as a message between two nodes takes.
    /// </remarks>
    [Setting(
        "Minimum time without a leader after which a node starts an election",
        Minimum = 50, Maximum = 60_000, Unit = SettingUnit.Milliseconds)]
    public TimeSpan ElectionTimeout { get; set => field = InRange(value); } = ToTime(Raft.ElectionTimeout);

    /// <summary>
    /// Time between two heartbeats of a leader. Defaults to 25 ms. Allowed: 1 ms to a third of the election timeout.
    /// </summary>
    /// <remarks>At 25 ms, each pair of nodes in an idle cluster exchanges 40 small frames a second.</remarks>
    [Setting(
        "Time between two heartbeats of a leader",
        Allowed = "1 ms to a third of the election timeout", Unit = SettingUnit.Milliseconds)]
    public TimeSpan HeartbeatInterval { get; set; } = ToTime(Raft.HeartbeatInterval);

    /// <summary>
    /// Time for which a leader serves reads without contact to its followers. Defaults to 10 ms plus two round trips. Allowed: 1 ms to 100 ms.
    /// </summary>
    /// <remarks>
    /// While there are reads, a leader renews its lease three times in this period. After the failure of a leader, no
    /// write is acknowledged for up to this time. Unless this option is set, a leader adds two round trips to its followers, up to
    /// 100 ms in all. A value that is set stays fixed.
    /// </remarks>
    [Setting(
        "Time for which a leader serves reads without contact to its followers",
        Key = "leaderLeaseMs", Minimum = 1, Maximum = RaftOptions.LongestLeaderLease / 1_000_000, Unit = SettingUnit.Milliseconds,
        Default = "10 ms plus two round trips")]
    public TimeSpan LeaderLeaseDuration { get => new(_leaderLeaseTicks.Read()); set => _leaderLeaseTicks.Assign(InRange(value).Ticks); }

    /// <summary>True unless <see cref="LeaderLeaseDuration"/> was set.</summary>
    internal bool IsLeaseAdaptive => _leaderLeaseTicks.Chosen is null;

    /// <summary>Maximum time of a request that has no timeout of its own. Defaults to 5 s. Allowed: 1 ms to 1 h.</summary>
    [Setting(
        "Maximum time of a request that has no timeout of its own",
        Minimum = 1, Maximum = 3_600_000, Unit = SettingUnit.Milliseconds)]
    public TimeSpan RequestTimeout { get; set => field = InRange(value); } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Memory for the node's indexes, requests and caches. Defaults to a share of the memory of the process. Allowed: 64 MiB or more, or 0
    /// for the default.
    /// </summary>
    /// <remarks>
    /// The default is three eighths of the memory that the process may use, so that the application keeps at least half. Several nodes of a
    /// process share it. When the keys fill the budget, the caches shrink first. Then writes that add data fail with an
    /// <see cref="UnavailableException"/>, those of the largest tenant first.
    /// </remarks>
    [Setting(
        "Memory for the node's indexes, requests and caches",
        Unit = SettingUnit.Bytes, Allowed = MemoryRule, Default = "a share of the memory of the process")]
    public long MemoryBytes
    {
        get;
        set
        {
            Check(value is 0 or >= MemoryDefaults.LeastBudget, nameof(MemoryBytes), value, MemoryRule);
            field = value;
        }
    }

    /// <summary>
    /// Memory in which each shard keeps its most recently written records. Defaults to 128 or 256 MiB, more while memory is free.
    /// Allowed: 128 MiB to 1 TiB.
    /// </summary>
    [Setting(
        "Memory in which each shard keeps its most recently written records",
        Minimum = 128 << 20, Maximum = 1L << 40, Unit = SettingUnit.Bytes, Default = "128 or 256 MiB, more while memory is free")]
    public long StoreMemoryBytes { get => _storeMemoryBytes.Read(); set => _storeMemoryBytes.Assign(InRange(value)); }

    /// <summary>Size of a segment of the write-ahead log. Defaults to 8 to 64 MiB, larger for a longer log. Allowed: 1 MiB to 1 GiB.</summary>
    [Setting(
        "Size of a segment of the write-ahead log",
        Minimum = 1 << 20, Maximum = 1 << 30, Unit = SettingUnit.Bytes, Default = "8 to 64 MiB, larger for a longer log")]
    public long LogSegmentBytes { get => _logSegmentBytes.Read(); set => _logSegmentBytes.Assign(InRange(value)); }

    /// <summary>
    /// Log bytes that are applied between two checkpoints. Defaults to 256 MiB, less while the node has spare time. Allowed: 1 MiB or more.
    /// </summary>
    /// <remarks>A restart replays at most about this many bytes.</remarks>
    [Setting(
        "Log bytes that are applied between two checkpoints",
        Minimum = 1 << 20, Unit = SettingUnit.Bytes, Default = "256 MiB, less while the node has spare time")]
    public long CheckpointBytes { get => _checkpointBytes.Read(); set => _checkpointBytes.Assign(InRange(value)); }

    /// <summary>
    /// Log bytes that each group keeps after a checkpoint, for followers that were away. Defaults to 64 MiB, less for a group with little data.
    /// Allowed: 0 or more.
    /// </summary>
    /// <remarks>
    /// A follower that misses more than this needs a snapshot. More than 16 groups share the space of 16.
    /// </remarks>
    [Setting(
        "Log bytes that each group keeps after a checkpoint, for followers that were away",
        Minimum = 0, Unit = SettingUnit.Bytes, Default = "64 MiB, less for a group with little data")]
    public long RetainedLogBytes { get => _retainedLogBytes.Read(); set => _retainedLogBytes.Assign(InRange(value)); }

    /// <summary><see cref="StoreMemoryBytes"/> if it was set; null if the node chooses.</summary>
    internal long? FixedStoreMemoryBytes => _storeMemoryBytes.Chosen;

    /// <summary><see cref="LogSegmentBytes"/> if it was set; null if the node chooses.</summary>
    internal long? FixedLogSegmentBytes => _logSegmentBytes.Chosen;

    /// <summary><see cref="CheckpointBytes"/> if it was set; null if the node chooses.</summary>
    internal long? FixedCheckpointBytes => _checkpointBytes.Chosen;

    /// <summary><see cref="RetainedLogBytes"/> if it was set; null if the node chooses.</summary>
    internal long? FixedRetainedLogBytes => _retainedLogBytes.Chosen;

    /// <summary>
    /// Bytes per second at which the node reads its data again, to find damage on the disk. Defaults to 10 MB. Allowed: 0 or more.
    /// </summary>
    /// <remarks>0 switches it off: damage is then found when a request or a start reads the data.</remarks>
    [Setting(
        "Bytes per second at which the node reads its data again, to find damage on the disk", Minimum = 0, Unit = SettingUnit.Bytes,
        Default = "10 MB", NeedsUnitBelow = 10_000)]
    public long ScrubRate { get; set => field = InRange(value); } = 10_000_000;

    /// <summary>
    /// Memory for the latest changes of all partitions, from which watches read. Defaults to 64 MiB, less below 1 GiB of
    /// memory. Allowed: 1 MiB or more.
    /// </summary>
    /// <remarks>
    /// 64 MiB hold some seconds of a busy node and hours of a calm one. A watch that falls further behind ends with a
    /// <see cref="Watches.HistoryCompactedException"/>. Partitions share the memory evenly: one with many writes cannot
    /// displace the changes of others. Unless this option is set, a node keeps at most 16 MiB until it serves its first watch.
    /// </remarks>
    [Setting(
        "Memory for the latest changes of all partitions, from which watches read",
        Minimum = 1 << 20, Unit = SettingUnit.Bytes, Default = "64 MiB, less below 1 GiB of memory")]
    public long ChangeHistoryBytes { get => _changeHistoryBytes.Read(); set => _changeHistoryBytes.Assign(InRange(value)); }

    /// <summary>
    /// File with the master key that encrypts this node's data. Defaults to none.
    /// </summary>
    /// <remarks>
    /// The file has 32 random bytes in Base64. A data directory is encrypted from its creation on, or never. Without the key, its data is
    /// lost. See docs/guide/security.md.
    /// </remarks>
    [Setting("File with the master key that encrypts this node's data", Placeholder = "FILE")]
    public string? KeyFile { get; set => field = value is null ? null : HomePath.Resolve(value, nameof(KeyFile)); }

    /// <summary>
    /// The master key itself, for an application that gets it from a vault. Defaults to none. <see cref="KeyFile"/> goes first.
    /// </summary>
    public string? MasterKey { get; set; }

    /// <summary>Lets a new node without a master key become a member of an encrypted cluster. Defaults to false.</summary>
    /// <remarks>The node then stores the cluster's data in plain text. The option counts only while the data directory is new.</remarks>
    [Setting("Lets a new node without a master key become a member of an encrypted cluster", HasVariable = false)]
    public bool AllowUnencrypted { get; set; }

    /// <summary>
    /// Keeps the cluster's feature level until an operator raises it, so that all nodes can return to the previous
    /// version. Defaults to false.
    /// </summary>
    /// <remarks>
    /// <see cref="Cluster.MemberDirectory.UpgradeAsync"/> and <c>raftkv cluster upgrade</c> raise the level. Without the option,
    /// the cluster raises the level as soon as all nodes run the new version. One node with the option is enough to keep
    /// the level of the whole cluster. A new cluster has no previous version, and gets the level of its founders.
    /// </remarks>
    [Setting("Keeps the cluster's feature level until an operator raises it, so that all nodes can return to the previous version")]
    public bool ManualUpgrade { get; set; }

    /// <summary>Keeps the cluster from moving and splitting partitions for their load or size. Defaults to false.</summary>
    /// <remarks>
    /// Give it to all nodes. Partitions stay where they are, and new ones follow only the weights of the groups. Replicas and leaders still
    /// move. See docs/guide/balancing.md.
    /// </remarks>
    [Setting("Keeps the cluster from moving and splitting partitions for their load or size")]
    public bool ManualPlacement { get; set; }

    /// <summary>
    /// Number above which all new revisions and fencing tokens lie, for a cluster whose clocks are or were wrong. Defaults to 0.
    /// Allowed: 0 to 9000000000000000.
    /// </summary>
    /// <remarks>Give it to all nodes. Revisions never go back, also when the option is removed. See docs/guide/locks.md.</remarks>
    [Setting(
        "Number above which all new revisions and fencing tokens lie, for a cluster whose clocks are or were wrong",
        Minimum = 0, Maximum = RevisionClock.HighestFloor)]
    public long RevisionFloor { get; set => field = InRange(value); }

    /// <summary>
    /// Time for which a node that stops still serves requests while it reports that it is not ready. Defaults to none.
    /// Allowed: 0 to 1 h.
    /// </summary>
    /// <remarks>
    /// Load balancers use this time to send their clients elsewhere. The node transfers its leaderships at the start of
    /// it. The whole stop of an embedded node must fit into the shutdown timeout of its host.
    /// </remarks>
    [Setting(
        "Time for which a node that stops still serves requests while it reports that it is not ready",
        Key = "drain", Minimum = 0, Maximum = 3600, Unit = SettingUnit.Seconds, Default = "none")]
    public TimeSpan DrainTime { get; set => field = InRange(value); }

    /// <summary>Directory or URL that gets a backup of the whole cluster after each interval. Defaults to none.</summary>
    /// <remarks>
    /// The interval is <see cref="ArchiveInterval"/>. The directory must exist, and is best on another disk or machine. Each moment within
    /// <see cref="ArchiveKeep"/> can be restored. Set it on all nodes: of those that share the directory, one writes. If it cannot be written,
    /// the node logs the reason and serves its clients as before.
    /// </remarks>
    [Setting(
        "Directory or URL that gets a backup of the whole cluster after each interval",
        Key = "archive", Placeholder = "DIR", Default = "none", HasVariable = false)]
    public string? ArchiveDirectory { get; set => field = value is null ? null : BackupUrl.Resolve(value, nameof(ArchiveDirectory)); }

    /// <summary>Time between two backups of the archive. Defaults to 1 min. Allowed: 1 s to 7 days.</summary>
    [Setting("Time between two backups of the archive", Key = "archiveInterval", Minimum = 1, Maximum = 7 * 86_400, Unit = SettingUnit.Seconds)]
    public TimeSpan ArchiveInterval { get; set => field = InRange(value); } = TimeSpan.FromMinutes(1);

    /// <summary>Time for which each backup of the archive can be restored. Defaults to 7 days. Allowed: 1 min to 3650 days.</summary>
    [Setting(
        "Time for which each backup of the archive can be restored",
        Key = "archiveKeep", Minimum = 60, Maximum = 3650L * 86_400, Unit = SettingUnit.Seconds, NeedsUnitBelow = 86_400)]
    public TimeSpan ArchiveKeep { get; set => field = InRange(value); } = TimeSpan.FromDays(7);

    /// <summary>
    /// Maximum bytes of keys and values that the archive reads in a second, so that disks and network are left to clients. Defaults to no limit.
    /// Allowed: 0, or 1 MB or more.
    /// </summary>
    /// <remarks>A full backup that takes longer than the interval delays the ones after it.</remarks>
    [Setting(
        "Maximum bytes of keys and values that the archive reads in a second, so that disks and network are left to clients",
        Minimum = MinBackupRate, Unit = SettingUnit.Bytes, Allowed = "0, or 1 MB or more", Default = "no limit")]
    public long ArchiveRate { get; set => field = value == 0 ? 0 : InRange(value); }

    /// <summary>Backup, directory or URL that a new cluster restores before its nodes serve. Defaults to none.</summary>
    /// <remarks>
    /// The start of the node, and that of all hosted services, waits until one node has restored the cluster. It fails if the backup cannot be
    /// restored. The option does nothing in a cluster that has been restored or has data. Set it on all nodes. See docs/guide/backup.md.
    /// </remarks>
    [Setting("Backup, directory or URL that a new cluster restores before its nodes serve", Placeholder = "DIR", HasVariable = false)]
    public string? RestoreFrom { get; set => field = value is null ? null : BackupUrl.Resolve(value, nameof(RestoreFrom)); }

    /// <summary>A new cluster restores the last restore point up to this time. Defaults to the newest one.</summary>
    [Setting("A new cluster restores the last restore point up to this time", Placeholder = "TIME", Default = "the newest one", HasVariable = false)]
    public DateTimeOffset? RestoreAt { get; set; }

    /// <summary>Cluster whose backup a new cluster restores, if the directory has those of several. Defaults to none.</summary>
    [Setting("Cluster whose backup a new cluster restores, if the directory has those of several", Placeholder = "ID", HasVariable = false)]
    public string? RestoreFromCluster { get; set; }

    /// <summary>
    /// Object stores whose URLs work in <see cref="ArchiveDirectory"/>, in <see cref="RestoreFrom"/>, and in the node's backups and restores.
    /// Defaults to none. See docs/guide/object-storage.md.
    /// </summary>
    public IList<BackupStore> BackupStores { get; internal set; } = [];

    /// <summary>
    /// Commands of the application, for <see cref="Tenant.ExecuteAsync(string, IReadOnlyList{string}, string, RequestOptions, CancellationToken)"/>.
    /// All nodes have the same ones.
    /// </summary>
    public CommandRegistry Commands { get; internal set; } = new();

    /// <summary>
    /// Files, directories and keys that the configuration names without a value, as with a variable that is not set. They count as missing,
    /// but not for a new data directory: it would be created in the wrong place, or without encryption for good.
    /// </summary>
    internal IList<string> WithoutValue { get; } = [];

    /// <summary>Findings of the code that has read these options from texts.</summary>
    internal SettingNotes Notes { get; } = new();

    /// <summary>True if no application needs memory beside the nodes of this process.</summary>
    internal bool OwnsProcess { get; init; }

    /// <summary>True for a node of a test, whose memory budget must not depend on the other nodes of the process.</summary>
    internal bool HasOwnMemory { get; set; }

    /// <summary>The feature level of a new cluster, as an earlier version would choose it; null for the current one. For tests.</summary>
    internal int? FoundingLevel { get; set; }

    /// <summary>The scale of automatic moves and splits. For tests.</summary>
    internal Consensus.Tenants.Balancing.BalanceLimits Balancing { get; set; } = new();

    /// <summary>Memory from which the default sizes of queues follow. A small <see cref="MemoryBytes"/> acts like a small process.</summary>
    internal long SizingBytes => MemoryBytes > 0 && MemoryBytes < MemoryDefaults.Available / 2 ? 2 * MemoryBytes : MemoryDefaults.Available;

    /// <summary>Memory for changes until a watch has read them.</summary>
    internal long UnwatchedHistoryBytes => _changeHistoryBytes.Chosen ?? MemoryDefaults.UnwatchedHistoryBytes;

    /// <summary>Changes settings of the transport that have no option. For tests.</summary>
    internal Func<TransportOptions, TransportOptions> AdjustTransport { get; init; } = static transport => transport;

    /// <summary>True if the options leave it to the node to choose its address.</summary>
    private bool HasNoAddress => Members is { Count: 0 } && ListenAddress is null
        && (Join is null ? NodeName is "" : HostPort.TryParse(Join, AddressUse.Advertise, out var member, out _) && member.IsLoopback);

    /// <summary>The encryption that the node announces to others.</summary>
    internal DataEncryption Encryption =>
        (KeyFile ?? MasterKey) is not null ? DataEncryption.Encrypted : AllowUnencrypted ? DataEncryption.Unchecked : DataEncryption.Plain;

    /// <summary>True if <see cref="Join"/> is a DNS name or a list.</summary>
    internal bool SearchesCluster => _join is { IsSearched: true };

    /// <summary>Address of a node that searches its cluster and has no members; null for other nodes, and if it has no default.</summary>
    private string? DefaultAddress => Members is not { Count: 0 } || !SearchesCluster ? null
        : HostPort.TryParse(ListenAddress, AddressUse.Advertise, out _, out _) ? ListenAddress
        : _join!.Name is { } name ? $"{NodeName}.{name}" : null;

    /// <summary>Makes a node that searches its cluster and has no members its only member. Returns false if it has no default address.</summary>
    internal bool TryUseDefaultAddress()
    {
        if (DefaultAddress is not { } address)
            return false;
        Members = [new(NodeName, address)];
        // DNS can have the name of a new pod late, or with the IP address of the previous one.
        ListenAddress ??= $"*:{_join!.Name!.Value.Port}";
        return true;
    }

    /// <summary>Returns the key that encrypts the node's data; null for a plain data directory.</summary>
    /// <exception cref="MasterKeyException">The key file cannot be read, or the text is no key.</exception>
    internal MasterKey? ReadMasterKey() =>
        KeyFile is { } file ? Engine.Encryption.MasterKey.Read(file)
        : MasterKey is { } text ? Engine.Encryption.MasterKey.Parse(text, KeySource)
        : null;

    /// <summary>Returns a copy with a name and a list of members of its own.</summary>
    internal RaftKvOptions Copy()
    {
        var copy = (RaftKvOptions)MemberwiseClone();
        copy.Members = [.. Members];
        copy.BackupStores = [.. BackupStores];
        copy.Commands = Commands.Copy();
        if (HasNoAddress && Join is null)
            copy.NodeName = NameAlone;
        copy.TryUseDefaultAddress();
        return copy;
    }

    /// <summary>Checks required options, and options that depend on each other.</summary>
    /// <exception cref="ArgumentException">An option is missing or not allowed. The message names the option, its value
    /// and the allowed values.</exception>
    public void Validate()
    {
        var isSingle = HasNoAddress && Join is null;
        Check(isSingle || IsName(NodeName), nameof(NodeName), NodeName, NameRule);
        Check(!string.IsNullOrWhiteSpace(DataDirectory), nameof(DataDirectory), DataDirectory, "the path of a directory");
        // The operating system would cut the path at a NUL, and replace half of a surrogate pair.
        Check(
            StrictText.IsValid(DataDirectory) && !DataDirectory.Contains('\0', StringComparison.Ordinal),
            nameof(DataDirectory),
            DataDirectory.Replace('\0', '?'),
            "the path of a directory, in valid UTF-16 and without a NUL");
        if (DefaultAddress is { } address)
            ParseAddress(address, AddressUse.Advertise, nameof(NodeName));
        else if (!HasNoAddress)
            CheckMembers();
        Check(RestoreFrom is null || !string.IsNullOrWhiteSpace(RestoreFrom), nameof(RestoreFrom), RestoreFrom, "the path of backups");
        Check(RestoreAt is null || RestoreFrom is not null, nameof(RestoreAt), RestoreAt, "a time only with RestoreFrom");
        Check(RestoreFromCluster is null || RestoreFrom is not null, nameof(RestoreFromCluster), RestoreFromCluster, "an id only with RestoreFrom");
        BackupStore.Require(BackupStores, ArchiveDirectory, nameof(ArchiveDirectory));
        BackupStore.Require(BackupStores, RestoreFrom, nameof(RestoreFrom));
        RefuseSecretAsPath(ClusterSecretFile, nameof(ClusterSecretFile));
        RefuseSecretAsPath(KeyFile, nameof(KeyFile));
        RefuseSecretAsPath(PeerKeyFile, nameof(PeerKeyFile));
        CheckPeerSecurity();
        CheckClientPort();
        Check(
            HeartbeatInterval >= TimeSpan.FromMilliseconds(1) && HeartbeatInterval <= ElectionTimeout / 3,
            nameof(HeartbeatInterval),
            HeartbeatInterval,
            "1 ms to a third of ElectionTimeout");
    }

    /// <summary>Checks the list of members. Its setter cannot: the caller can add members to the list later.</summary>
    private void CheckMembers()
    {
        if (Members is not { Count: >= 1 and <= MaxMembers })
            throw new ArgumentException(Allowed.Sentence(nameof(Members), Members?.Count, $"1 to {MaxMembers} members"));
        Check(!Members.Contains(null!), nameof(Members), null, "no member that is null");
        var names = Members.Select(m => m.Name).ToList();
        Check(names.TrueForAll(IsName), nameof(Members), names.Find(n => !IsName(n)), $"names of {NameRule}");
        var use = Members.Count == 1 && Join is null && ListenAddress is null ? AddressUse.AdvertiseAlone : AddressUse.Advertise;
        var addresses = Members.Select(m => ParseAddress(m.Address, use, nameof(Members))).ToList();
        Check(names.Distinct(StringComparer.Ordinal).Count() == names.Count, nameof(Members), string.Join(',', names), "each name once");
        var isRepeated = addresses.Where((a, i) => addresses.Take(i).Any(a.IsSame)).Any();
        Check(!isRepeated, nameof(Members), string.Join(',', Members.Select(m => m.Address)), "each address once");
        Check(names.Contains(NodeName), nameof(NodeName), NodeName, $"one of the members ({string.Join(", ", names)})");
    }

    internal HostPort ParseClientAddress() => ParseAddress(ClientAddress!, AddressUse.ListenForClients, nameof(ClientAddress));

    private void CheckClientPort()
    {
        RefuseSecretAsPath(ClientKeyFile, nameof(ClientKeyFile));
        RefuseSecretAsPath(ClientTokenFile, nameof(ClientTokenFile));
        if (ClientCertificateFile is null != ClientKeyFile is null)
            throw new ArgumentException($"{nameof(ClientCertificateFile)} and {nameof(ClientKeyFile)} belong together: set both.");
        if (ClientAddress is not null && ClientCertificateFile is null && !ParseClientAddress().IsLoopback)
            throw new ArgumentException($"{nameof(ClientCertificateFile)} is missing: clients on other machines send their tokens only over TLS.");
        if (ClientTokenFile is not null && ClientTokenFile == ClusterSecretFile)
            throw new ArgumentException($"{nameof(ClientTokenFile)} is the file of the cluster's secret, which no client may have.");
    }

    /// <summary>Checks the options for TLS between nodes.</summary>
    private void CheckPeerSecurity()
    {
        var hasCertificate = PeerCertificateFile is not null;
        foreach (var (file, option) in new[] { (PeerCertificateFile, nameof(PeerCertificateFile)), (PeerKeyFile, nameof(PeerKeyFile)),
            (PeerCaFile, nameof(PeerCaFile)) })
        {
            if (file is null && (hasCertificate || PeerKeyFile is not null || PeerCaFile is not null))
                throw new ArgumentException($"{option} is missing: certificate, key and CA (--peer-cert, --peer-key, --peer-ca) belong together.");
        }

        const string Proofs = "--cluster-secret (ClusterSecretFile) or --peer-cert (PeerCertificateFile)";
        if (PeerTls == AllowPlainPeers && !hasCertificate && ClusterSecretFile is null)
            throw new ArgumentException($"{nameof(PeerTls)} is '{PeerTls}', but TLS needs {Proofs}.");
        if (InsecurePeers && (hasCertificate || ClusterSecretFile is not null))
            throw new ArgumentException($"{nameof(InsecurePeers)} contradicts {Proofs}: remove one of the two.");
    }

    /// <summary>Returns the files for TLS between nodes; null without TLS.</summary>
    internal PeerSecurityOptions? ToPeerSecurity() => ClusterSecretFile is null && PeerCertificateFile is null ? null : new()
    {
        Node = NodeName,
        SecretFile = ClusterSecretFile,
        CertificateFile = PeerCertificateFile,
        KeyFile = PeerKeyFile,
        AuthorityFile = PeerCaFile,
        IsRequired = PeerTls != AllowPlainPeers,
    };

    /// <summary>True if a text can be the name of a node, a cluster or a tenant.</summary>
    internal static bool IsName(string? name) =>
        name is { Length: >= 1 and <= 64 } && name is not ("." or "..") && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '_' or '.' or '-');

    /// <summary>Returns a value that is in the declared range of its option.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is out of range.</exception>
    private static T InRange<T>(T value, [CallerMemberName] string option = "")
        where T : struct
    {
        SettingAttribute.Of(typeof(RaftKvOptions), option).Require(option, value);
        return value;
    }

    internal static void RefuseSecretAsPath(string? path, string option)
    {
        if (SecretText.IsSecretInsteadOfPath(path))
            throw new ArgumentException($"{option} names no file, and looks like the secret itself: write it into a file, and give the path.");
    }

    private static string? PathOrNull(string? path, [CallerMemberName] string option = "")
    {
        if (string.IsNullOrWhiteSpace(path))
            return null;
        var isPath = StrictText.IsValid(path) && !path.Contains('\0', StringComparison.Ordinal);
        return HomePath.Resolve(Allowed.If(isPath, path, "a path", option), option);
    }

    private static string? AddressOrNull(string? text, AddressUse use, [CallerMemberName] string option = "")
    {
        if (text is not null)
            ParseAddress(text, use, option);
        return text;
    }

    private static HostPort ParseAddress(string text, AddressUse use, string option) =>
        HostPort.TryParse(text, use, out var address, out var problem) ? address : throw new ArgumentException($"{option}: {problem}.");

    private static void Check(bool holds, string option, object? value, string allowed)
    {
        if (!holds)
            throw new ArgumentException(Allowed.Sentence(option, value, allowed));
    }

    private static TimeSpan ToTime(long nanoseconds) => TimeSpan.FromTicks(nanoseconds / TimeSpan.NanosecondsPerTick);
}
