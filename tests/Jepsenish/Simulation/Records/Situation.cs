namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A case that a <see cref="RecordsRun"/> must reach, or one of its checks has nothing to judge.</summary>
internal enum Situation
{
    FailedRequest,
    RefusedRecord,

    /// <summary>The receiver has ignored a request below its highest version.</summary>
    IgnoredRequest,
    RefusedBypass,
    RefusedDuplicate,

    /// <summary>A node has locked an account in a full tenant.</summary>
    FullLockoutInNode,

    /// <summary>A client with the tenant's access token has done so.</summary>
    FullLockoutWithToken,
}
