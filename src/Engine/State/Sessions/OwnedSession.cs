namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// Numbers of the sessions that serve clients without data. A number names its owner, so any node can tell whether a token may use the session.
/// Bit 63 is set. Bit 62 is set if a node uses the session for the votes of the owner's transactions; otherwise a client numbers its own writes
/// in it. Then follow 30 bits of the owner, and the low 32 bits of the revision of the entry that opened the session.
/// </summary>
public static class OwnedSession
{
    /// <summary>First feature level with these sessions.</summary>
    public const int Level = 4;

    /// <summary>The owner for all administrators. Any other owner is the id of a tenant.</summary>
    public const uint Administrator = (1 << 30) - 1;

    private const uint OwnedFlag = 1u << 31, VotesFlag = 1u << 30;

    /// <summary>Returns the upper half of the numbers of an owner's sessions for writes.</summary>
    public static uint ForWrites(uint owner) => OwnedFlag | owner;

    /// <summary>Returns the upper half of the numbers of an owner's sessions for votes.</summary>
    public static uint ForVotes(uint owner) => OwnedFlag | VotesFlag | owner;

    /// <summary>Returns the number of the session that an entry has opened. A prefix of 0 stands for a node's own session.</summary>
    public static ulong NumberOf(uint prefix, ulong revision) => prefix == 0 ? revision : ((ulong)prefix << 32) | (revision & uint.MaxValue);

    public static bool IsOwned(ulong session) => session >> 63 != 0;

    /// <summary>True if a client numbers its own writes in the session.</summary>
    public static bool IsOfClient(ulong session) => session >> 62 == 2;

    /// <summary>Returns the owner; null for a node's own session.</summary>
    public static uint? OwnerOf(ulong session) => IsOwned(session) ? (uint)(session >> 32) & Administrator : null;
}
