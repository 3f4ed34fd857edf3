namespace RaftKv.Engine.State.Execution;

/// <summary>Ends a command before its next access to the store: it is too long to run at once, or its replica has stopped. Not a defect.</summary>
public sealed class CommandInterruptedException() : Exception("The command is interrupted. If its replica still runs, it starts again.");
