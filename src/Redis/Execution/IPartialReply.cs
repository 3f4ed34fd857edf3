namespace RaftKv.Redis.Execution;

/// <summary>Results that a command collects over several steps before its reply can begin.</summary>
internal interface IPartialReply
{
    /// <summary>Bytes in memory.</summary>
    long Bytes { get; }
}
