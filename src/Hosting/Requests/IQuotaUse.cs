namespace RaftKv.Hosting.Requests;

/// <summary>An operation that knows how the quota of operations applies to it. A client without data passes that on to the node.</summary>
internal interface IQuotaUse
{
    /// <summary>True if the operation continues a call that the quota has admitted, or is the library's own.</summary>
    bool IsFollowUp { get; }
}
