namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>An end of a list. Persisted in logs: numbers never change.</summary>
public enum ListEnd : byte
{
    /// <summary>The end with index 0: LEFT in Redis.</summary>
    First = 0,

    /// <summary>RIGHT in Redis.</summary>
    Last = 1,
}
