namespace RaftKv.AspNetCore.Hubs;

/// <summary>What has become of an envelope for another instance.</summary>
internal enum Delivery
{
    /// <summary>The instance has not confirmed it. It may have taken effect, or still do so.</summary>
    Unknown,

    /// <summary>The instance does not have the connection or call that the envelope names.</summary>
    NotFound,

    Found,
}
