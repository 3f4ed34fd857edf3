namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>The ways to combine sets. Persisted in logs: numbers never change.</summary>
public enum SetOperator : byte
{
    /// <summary>Members of all sets.</summary>
    Intersection = 0,

    /// <summary>Members of any set.</summary>
    Union = 1,

    /// <summary>Members of the first set and of no other.</summary>
    Difference = 2,
}
