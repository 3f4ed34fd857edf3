namespace RaftKv.Hosting.Requests;

/// <summary>An operation that knows how the quota of operations applies to it. A client without data passes that on to the node.</summary>
internal interface IQuotaUse
{
    /// <summary>True if the operation continues a call that the quota has admitted, or is the library's own.</summary>
    bool IsFollowUp { get; }

    /// <summary>The admission of the operation's call in a client without data; null if each request is admitted by itself.</summary>
    QuotaAdmission? Admission { get; }
}
