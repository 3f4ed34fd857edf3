namespace RaftKv.Hosting;

/// <summary>Kind of a key. Later versions add further collections.</summary>
public enum KeyKind
{
    /// <summary>One value.</summary>
    Value = 0,

    /// <summary>Fields with values.</summary>
    Hash = 1,
}
