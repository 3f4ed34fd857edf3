namespace RaftKv.Hosting.Requests;

/// <summary>The custom commands that the members of the cluster can apply. Each change signals the <see cref="LevelGate"/>. Thread-safe.</summary>
internal interface IAnnouncedCommands
{
    /// <summary>True if obstacles are likely to end soon: the cluster may still be starting, or the commands of a new member are unread.</summary>
    bool IsIncomplete { get; }

    /// <summary>Returns the reason why a command cannot be called now; null if all members can apply it.</summary>
    /// <exception cref="ArgumentException">This process does not have the command.</exception>
    string? FindObstacle(string command);
}
