namespace RaftKv.Hosting;

/// <summary>Condition of a put.</summary>
public enum WriteCondition
{
    /// <summary>The value is always written.</summary>
    None = 0,

    /// <summary>The value is written only if the key does not exist.</summary>
    IfAbsent = 1,

    /// <summary>The value is written only if the key exists.</summary>
    IfPresent = 2,
}
