namespace RaftKv.Engine.State;

/// <summary>Kinds of quotas of a partition. In encoded results: numbers never change.</summary>
public enum QuotaKind : byte
{
    /// <summary>Bytes of keys and values.</summary>
    Bytes = 0,

    Keys = 1,

    ValueBytes = 2,

    /// <summary>Records of large collections.</summary>
    Elements = 3,
}
