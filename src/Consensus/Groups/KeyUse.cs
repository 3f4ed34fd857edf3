namespace RaftKv.Consensus.Groups;

/// <summary>How the requests of a partition use its keys, and so what a split would do to them. Nodes send the numbers to each other.</summary>
internal enum KeyUse
{
    /// <summary>There were too few requests to tell.</summary>
    Unknown = 0,

    /// <summary>Most requests need one key each, and many keys share the work. A split divides it.</summary>
    Scattered = 1,

    /// <summary>One key or one tag has half of the work. It would stay in one half.</summary>
    OneKey = 2,

    /// <summary>Many requests need several keys or a range. They would need both halves.</summary>
    Joint = 3,
}
