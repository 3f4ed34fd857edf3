using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Transport.Introductions;

/// <summary>
/// Decides from an introduction whether to accept a node. Uses no connection, so that simulations run the same rules.
/// Thread-safe as far as the registry is.
/// Invariant: two final nodes that accept each other belong to the same founded cluster. Later lists of nodes do not
/// matter (FoundingTests). The id of a cluster changes only when a single node is recovered.
/// Invariant: a node whose directory lacks a start that a peer remembers exchanges no frames with that peer
/// (StartRegistryTests, CopiedNodeTests).
/// Invariant: while one of two nodes is provisional, they accept each other only with the same founders and the same
/// number of groups (FoundingTests).
/// Invariant: a single founder that has lost its data learns of it when a member that joined later asks to be dialled
/// (ClusterFoundingTests, HandshakeTests).
/// </summary>
internal sealed class HandshakeRules(OwnIdentity own, IPeerRegistry registry, PeerVersions versions, StartRegistry starts)
{
    // Longer lists of nodes are shortened in messages.
    private const int MaxListedBytes = 120;

    public OwnIdentity Own => own;

    /// <summary>True if this node uses TLS wherever its peer does.</summary>
    public bool UsesTls { get; init; }

    /// <summary>Creates this node's introduction to a peer.</summary>
    /// <param name="receiver">Number of the peer.</param>
    /// <param name="address">Address of this node as the peer can reach it; empty if it is not known.</param>
    public PooledBuffer CreateIntroduction(NodeIdentity self, ulong receiver, string address = "")
    {
        var payload = new PooledBuffer(256);
        var introduction = new Introduction(Introduction.Version, Introduction.Version, self, receiver)
        {
            Extensions = new IntroductionExtensions
            {
                Level = versions.Level,
                ClusterLevel = versions.ClusterLevel, IsUpgradeManual = versions.IsUpgradeManual,
                AwaitsUpgrade = versions.AwaitsUpgrade,
                Program = PeerVersions.Program,
                Start = starts.Current,
                Address = address,
                RememberedStart = starts.StartOf(receiver),
                RememberedIncarnation = registry.IncarnationOf(receiver),
                UsesTls = UsesTls,
                Encryption = versions.Encryption,
            },
            Incarnations = !self.IsFinal ? [] : [.. Enumerable.Range(1, self.FounderCount).Select(n => (ulong)n)
                .Select(n => n == self.Number ? self.Incarnation : registry.IncarnationOf(n))],
        };
        introduction.Write(payload);
        return payload;
    }

    /// <summary>Checks a Welcome. Stores the peer durably if both nodes are final.</summary>
    /// <param name="self">Identity of this node in its Hello.</param>
    /// <param name="peer">Number of the expected peer.</param>
    /// <exception cref="RefusalException">This node refuses the peer.</exception>
    public HandshakeResult CheckWelcome(ReadOnlySpan<byte> introduction, NodeIdentity self, ulong peer)
    {
        var result = Read(introduction, self);
        var other = result.Other;
        if (other.Number != peer)
            throw new RefusalException(RefusalCode.Receiver, $"node {peer} was expected at this address, {other.DisplayName} answered");
        Remember(result);
        return result;
    }

    /// <summary>
    /// Checks a Hello. Stores the peer durably if both nodes are final. Welcome must introduce
    /// <see cref="HandshakeResult.Self"/>.
    /// </summary>
    /// <exception cref="RefusalException">This node refuses the peer.</exception>
    public HandshakeResult CheckHello(ReadOnlySpan<byte> introduction, Predicate<ulong> isPeer)
    {
        var result = Read(introduction, own.Current);
        var (self, other) = (result.Self, result.Other);
        if (!isPeer(other.Number))
            throw new RefusalException(RefusalCode.Unknown, $"{other.DisplayName} is not a peer of {self.DisplayName}");
        if (other.Number > self.Number)
            throw new RefusalException(RefusalCode.Malformed,
                $"node {other.Number} must not dial node {self.Number}: the node with the smaller number dials");
        Remember(result);
        return result;
    }

    /// <summary>
    /// Checks a request to be dialled, from a node with a higher number. The handshake that follows checks everything
    /// else.
    /// </summary>
    /// <exception cref="RefusalException">This node refuses the peer, or the request shows that this node has lost
    /// its data (<see cref="RefusalException.OwnFault"/>).</exception>
    public HandshakeResult CheckDialRequest(ReadOnlySpan<byte> payload, Predicate<ulong> isPeer)
    {
        var introduction = Introduction.Read(payload);
        RefuseIfForgotten(introduction, isPeer);
        // A founder adopts nothing from the request, which can come from an earlier cluster. It dials the address in its own settings.
        var self = own.Current;
        var result = !self.IsFinal && introduction.Sender.IsFinal
            ? new HandshakeResult(self, introduction.Sender) { Extensions = introduction.Extensions }
            : Read(introduction, self);
        var other = result.Other;
        if (other.Number <= own.Current.Number)
            throw new RefusalException(RefusalCode.Malformed, $"node {other.Number} must dial node {own.Current.Number} itself");
        return isPeer(other.Number)
            ? result
            : throw new RefusalException(RefusalCode.Unknown, $"{other.DisplayName} is not a peer of {own.Current.DisplayName}");
    }

    /// <summary>
    /// Detects that this founder may have lost its data and founded the cluster again. A single founder dials no other
    /// node, so only the members that joined later can tell: they ask to be dialled and remember another data
    /// directory.
    /// </summary>
    private void RefuseIfForgotten(Introduction introduction, Predicate<ulong> isPeer)
    {
        var (self, other) = (own.Current, introduction.Sender);
        if (!self.IsFinal || !other.IsFinal || !ClusterId.HaveSameSettings(other.Cluster, self.Cluster)
            || self.Number > (ulong)introduction.Incarnations.Count)
            return;
        var remembered = introduction.Incarnations[(int)self.Number - 1];
        if (remembered == 0 || remembered == self.Incarnation)
            return;
        // If each node remembers another directory of the other one, both have members, and neither can be preferred.
        if (registry.Check(other.Number, other.Name, other.Incarnation, remember: false) == PeerCheck.OtherIncarnation)
            throw new RefusalException(RefusalCode.Cluster,
                $"{other.DisplayName} and {self.DisplayName} know each other with other data directories: the cluster was founded twice");
        if (self.FounderCount > 1 || isPeer(other.Number))
            return;
        throw new RefusalException(RefusalCode.Cluster, OtherDirectory(self, other)) { Sender = other.Number, OwnFault = RefusalCode.Incarnation };
    }

    /// <summary>
    /// Stores the start of a peer after the handshake. Returns true if it is new: <see cref="SaveStarts"/> then
    /// writes it.
    /// </summary>
    public bool RememberStart(HandshakeResult result) => result.CanExchangeFrames && starts.Remember(result.Other.Number, result.Extensions.Start);

    /// <summary>Writes the starts stored by <see cref="RememberStart"/>. No caller has to wait for it.</summary>
    public void SaveStarts() => starts.Save();

    /// <summary>Returns causes and remedies for a directory that lacks a start which a peer remembers.</summary>
    public static string ExplainOlderCopy(string peer) =>
        "the directory was restored from an older copy, or another process has used a copy of it. If the whole cluster was put back, stop "
            + $"{peer}, which has newer data. Otherwise, {Advice.Rejoin}";

    /// <summary>Creates the refusal of a node while another process with its identity is connected and answers.</summary>
    /// <param name="start">Its start.</param>
    /// <param name="holder">Extensions of the connected process.</param>
    public static RefusalException InUse(NodeIdentity other, NodeStart start, IntroductionExtensions holder) =>
        // The later start stops at once. An earlier one was replaced here by a copy, and may still be the process
        // that most nodes know.
        new(
            start.Counter < holder.Start.Counter ? RefusalCode.Replaced : RefusalCode.InUse,
            $"{other.DisplayName} is already running{(holder.Address.Length == 0 ? "" : $", at {holder.Address}")}: "
                + $"this is another process with a copy of its data directory; {Advice.Rejoin}")
        {
            // After a pause, this node also reads the hellos that the connected process has given up. A clone logs the refusal itself.
            IsDoubtful = start == holder.Start,
        };

    /// <summary>
    /// Creates the refusal for a directory that lacks a start which the peer remembers. If the peer was connected to
    /// this process before, or the cluster has gone on without that start, this process stops only if most peers agree.
    /// Otherwise it uses an old copy, which has lost votes and acknowledgements, and stops at once.
    /// </summary>
    private RefusalException RestoredFromCopy(NodeIdentity self, NodeIdentity other, NodeStart remembered) => new(
        RefusalCode.Unknown,
        $"{other.DisplayName} remembers start {remembered.Counter} of {self.DisplayName}, which is not in the data directory of this process: "
            + ExplainOlderCopy(other.Name))
    {
        Sender = other.Number,
        OwnFault = starts.TryOutlive(other.Number, remembered) || versions.VersionOf(other.Number) is not null
            ? RefusalCode.Replaced
            : RefusalCode.Incarnation,
    };

    private HandshakeResult Read(ReadOnlySpan<byte> payload, NodeIdentity self) => Read(Introduction.Read(payload), self);

    private HandshakeResult Read(Introduction introduction, NodeIdentity self)
    {
        var other = introduction.Sender;
        if (Disagreement(self, other) is var (code, sentence))
            throw new RefusalException(code, sentence) { Sender = other.Number };
        if (introduction.Receiver != self.Number)
            throw new RefusalException(RefusalCode.Receiver,
                $"node {introduction.Receiver} was expected at this address, {self.DisplayName} answered");
        if (other.Cluster != self.Cluster && other.IsFinal)
            self = own.TryAdoptCluster(other.Cluster)
                ?? throw new RefusalException(RefusalCode.Cluster, DifferentClusters(self, other)) { Sender = other.Number };
        if (versions.RefusalOf(other.DisplayName, introduction.Extensions.Version) is { } tooOld)
            throw new RefusalException(RefusalCode.Level, tooOld);
        if (MissingKey(self, other, introduction.Extensions.Encryption) is { } missingKey)
            throw new RefusalException(RefusalCode.Cluster, missingKey) { Sender = other.Number };
        // If the peer remembers another data directory, it refuses this node for that.
        if (introduction.Extensions is { RememberedStart: { Counter: > 0 } remembered, RememberedIncarnation: var incarnation }
            && incarnation == self.Incarnation && !starts.IsKnown(remembered))
            throw RestoredFromCopy(self, other, remembered);
        return new HandshakeResult(self, other) { Incarnations = introduction.Incarnations, Extensions = introduction.Extensions };
    }

    /// <summary>
    /// Returns the settings in which two nodes disagree; null if they agree, or if the provisional one can adopt the
    /// other's.
    /// </summary>
    private static (RefusalCode Code, string Sentence)? Disagreement(NodeIdentity one, NodeIdentity two)
    {
        // The order makes both nodes report the same sentence.
        if (one.Number > two.Number)
            (one, two) = (two, one);
        if (one.ClusterName != two.ClusterName)
            return (RefusalCode.Cluster, $"{one.DisplayName} belongs to {ClusterTitle(one)}, {two.DisplayName} to {ClusterTitle(two)}");
        if (two.IsFinal && one.IsFinal)
            return one.Cluster == two.Cluster ? null : (RefusalCode.Cluster, DifferentClusters(one, two));
        if (one.Founders != two.Founders)
            return (RefusalCode.Members, one.Founders.Length + two.Founders.Length <= MaxListedBytes
                ? $"{one.DisplayName} was given the nodes {one.Founders}, {two.DisplayName} the nodes {two.Founders}"
                : $"{one.DisplayName} was given another list of nodes than {two.DisplayName}: "
                    + $"they differ in {NodeIdentity.Difference(one.Founders, two.Founders)}");
        if (one.Groups != two.Groups)
            return (RefusalCode.Groups,
                $"{one.DisplayName} has {one.Groups} groups, {two.DisplayName} has {two.Groups}: all nodes of a cluster need the same number");
        if (ClusterId.HaveSameSettings(one.Cluster, two.Cluster) || one.IsFinal != two.IsFinal)
            return null;
        return (RefusalCode.Cluster,
            $"{one.DisplayName} was given other addresses for the nodes {Shortened(two.Founders)} than {two.DisplayName}: "
                + "until the cluster is founded, all nodes need the same list or the same cluster name");
    }

    /// <summary>Returns the refusal of a founder that lacks a master key while the other node has one; otherwise null.</summary>
    private string? MissingKey(NodeIdentity self, NodeIdentity other, DataEncryption others) => (versions.Encryption, others) switch
    {
        (DataEncryption.Plain, DataEncryption.Encrypted) when !self.IsFinal => PeerVersions.MissingKey(self.Name, other.Name),
        (DataEncryption.Encrypted, DataEncryption.Plain) when !other.IsFinal => PeerVersions.MissingKey(other.Name, self.Name),
        _ => null,
    };

    private static string DifferentClusters(NodeIdentity one, NodeIdentity two) =>
        $"{one.DisplayName} and {two.DisplayName} belong to different clusters, {one.Cluster:x16} and {two.Cluster:x16}: "
            + (ClusterId.HaveSameSettings(one.Cluster, two.Cluster)
                ? "the cluster was founded twice with the same settings. "
                : "an address is wrong, or 'raftkv recover' has made a new cluster of one of them. ")
            + $"Stop the node whose cluster you no longer use, and keep its directory; see {Advice.WorstDay}";

    private static string ClusterTitle(NodeIdentity node) =>
        node.ClusterName.Length == 0 ? "a cluster without a name" : $"the cluster named '{node.ClusterName}'";

    private static string Shortened(string nodes) => nodes.Length <= MaxListedBytes ? nodes : $"{nodes[..MaxListedBytes]}...";

    private static string OtherDirectory(NodeIdentity node, NodeIdentity by) =>
        $"{node.DisplayName} is known to {by.DisplayName} with another data directory: check its path and mounts. If you are replacing a lost "
            + $"cluster, stop its old member {by.Name}. If only {node.Name} has lost its data: {Advice.Rejoin}";

    /// <summary>Stores identity and version of the peer. Refuses it if it is known with another identity.</summary>
    private void Remember(HandshakeResult result)
    {
        CheckRegistry(result);
        versions.Remember(result.Other.Number, result.Extensions.Version);
    }

    private void CheckRegistry(HandshakeResult result)
    {
        var (self, other) = (result.Self, result.Other);
        // Entries that a provisional node has stored do not count: a disk without space may have interrupted its
        // founding.
        if (!self.IsFinal)
            return;
        // A provisional peer has made no promises, and its next start may change its identity. If it is known with a
        // final identity, it has lost its data.
        switch (registry.Check(other.Number, other.Name, other.Incarnation, remember: result.CanExchangeFrames))
        {
            case PeerCheck.OtherIncarnation:
                throw new RefusalException(RefusalCode.Incarnation, OtherDirectory(other, self));
            case PeerCheck.OtherName:
                throw new RefusalException(RefusalCode.Name,
                    $"node {other.Number} calls itself {other.Name}, but is known to {self.DisplayName} by another name");
        }
    }
}
