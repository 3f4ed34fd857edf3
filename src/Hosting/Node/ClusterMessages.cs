using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Node;

/// <summary>Request of a node that joins or searches its cluster, or of a member that asks for the current members.</summary>
/// <param name="Name">Name of the node.</param>
/// <param name="Address">Address at which its peers will reach it.</param>
/// <param name="ClusterName">Name of the expected cluster; null for any.</param>
/// <param name="Groups">Expected number of data groups; null for any.</param>
/// <param name="MemberOf">Id of the member's cluster, to ask for the current members; 0 to join.</param>
/// <param name="Number">Number of the member in its cluster.</param>
/// <param name="Level">Highest feature level that the program knows; 0 from the first released version.</param>
/// <param name="Program">Version of the program; empty from the first released version.</param>
/// <param name="CommandsHash">Identifies the custom commands of the program: <see cref="CommandsRecord.HashOf"/>.</param>
/// <param name="Candidate">The node, if it only asks whether the receiver belongs to a cluster.</param>
/// <param name="Incarnation">Incarnation of the candidate's provisional identity; 0 without one.</param>
/// <param name="Encryption">Encryption of the joining node's data directory.</param>
/// <param name="Removes">Number of the receiver, if the asking member is about to remove it; otherwise 0.</param>
/// <param name="Remembered">The asking member's knowledge of the receiver; null if it does not know who answers at the address.</param>
/// <param name="Skip">The entry that the asking member is about to skip; otherwise null.</param>
/// <param name="IsStopping">True if the asking member is about to stop.</param>
/// <param name="Zone">Zone of the joining node; null for none.</param>
/// <param name="Claims">Name of the member that the asking member expects at the receiver's address, if it only tells that; otherwise null.</param>
/// <param name="RemovedTokens">Name of a removed token, or of a tenant whose tokens were revoked; otherwise null.</param>
internal sealed record JoinRequest(
    string Name,
    string Address,
    string? ClusterName = null,
    int? Groups = null,
    ulong MemberOf = 0,
    ulong Number = 0,
    int Level = 0,
    string? Program = null,
    uint CommandsHash = 0,
    Candidate? Candidate = null,
    ulong Incarnation = 0,
    DataEncryption Encryption = DataEncryption.Unchecked,
    ulong Removes = 0,
    PeerMemory? Remembered = null,
    GroupEntry? Skip = null,
    bool IsStopping = false,
    string? Zone = null,
    string? Claims = null,
    string? RemovedTokens = null)
{
    /// <summary>Returns the request of a <see cref="ClusterSearch"/>. Earlier versions refuse its empty name, and change nothing.</summary>
    public static JoinRequest ForSearch(Candidate self, ulong incarnation) => new("", "", Candidate: self, Incarnation: incarnation);
}

/// <summary>A node without a cluster. All founders need the same name of the cluster and the same number of groups.</summary>
internal sealed record Candidate(string Name, string Address, bool CanFound = false, string? ClusterName = null, int Groups = 0);

/// <summary>
/// Answer to a <see cref="JoinRequest"/>: a place in the cluster, or the reason of the refusal. Both sides ignore unknown
/// fields.
/// </summary>
/// <remarks>
/// <c>IsFinal</c> is true if the refusal cannot end without an operator. Earlier versions never set it, so they are asked again.
/// Seven fields answer a search. <c>Candidate</c> is the answering node if it has no cluster. <c>IsFounder</c> is true if the
/// cluster was created with the data directory of the asking node. <c>HasNoLeader</c> is true if the cluster can admit no node now.
/// <c>IsFounded</c> is false while the answering node waits for other founders; version 0.5 never sets it.
/// <c>HasRestoreFrom</c> is true if that node has the option of an initial restore.
/// <c>HasNoVote</c> is true if the member with the name of the asking node votes in no group. <c>WaitedSeconds</c> is the time for which an
/// empty node has asked for the place of that member. Versions up to 0.6 set neither.
/// Seven fields answer a member. <c>Sender</c> is the answering node with its present address. <c>DrainMs</c> is the time for which it still
/// wants to serve its clients before its removal. <c>Remembered</c> is its knowledge of the asking member. <c>RefusesSkip</c> is true if its
/// replica has not halted at the entry. <c>Work</c> answers a stopping member. Version 0.5 knows only <c>IsFinishingJobs</c>, which
/// stands for <see cref="InstanceWork.Finishing"/>. <c>ConfirmedBy</c> is the number of the answering node if it has ended the removed
/// tokens. Versions up to 0.6 never set it.
/// </remarks>
internal sealed record JoinAnswer(
    string? Refusal = null,
    ulong Cluster = 0,
    string ClusterName = "",
    string Founders = "",
    int Groups = 0,
    MembersRecord? Members = null,
    int Level = 0,
    bool IsFinal = false,
    Candidate? Candidate = null,
    bool IsFounder = false,
    bool HasNoLeader = false,
    Member? Sender = null,
    long DrainMs = 0,
    PeerMemory? Remembered = null,
    bool RefusesSkip = false,
    bool IsFinishingJobs = false,
    InstanceWork Work = InstanceWork.Idle,
    bool IsFounded = false,
    bool HasRestoreFrom = false,
    bool HasNoVote = false,
    int WaitedSeconds = 0,
    ulong ConfirmedBy = 0);

/// <summary>An entry in the log of a group.</summary>
internal sealed record GroupEntry(uint Group, ulong Index);

/// <summary>JSON serializers for records of the catalogue and for messages of joining nodes. The compiler generates them.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(MembersRecord))]
[JsonSerializable(typeof(AbsencesRecord))]
[JsonSerializable(typeof(LevelRecord))]
[JsonSerializable(typeof(FailoverLedger))]
[JsonSerializable(typeof(CommandsRecord))]
[JsonSerializable(typeof(JoinRequest))]
[JsonSerializable(typeof(JoinAnswer))]
internal sealed partial class ClusterMessages : JsonSerializerContext
{
    public static byte[] Serialize(JoinRequest request) => JsonSerializer.SerializeToUtf8Bytes(request, Default.JoinRequest);

    public static byte[] Serialize(JoinAnswer answer) => JsonSerializer.SerializeToUtf8Bytes(answer, Default.JoinAnswer);
}
