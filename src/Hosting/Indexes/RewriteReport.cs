namespace RaftKv.Hosting.Indexes;

/// <summary>The state of <see cref="RecordSet{T}.RewriteAsync"/>. The numbers include the work of all calls with the same version.</summary>
public sealed class RewriteReport
{
    /// <summary>Number of records that the rewrite has passed.</summary>
    public long Records { get; init; }

    /// <summary>Number of records whose JSON has changed.</summary>
    public long Changed { get; init; }

    /// <summary>True if the rewrite has passed all records.</summary>
    public bool IsComplete { get; init; }
}
