namespace RaftKv.Hosting.Commands;

/// <summary>
/// The code of a custom command. Every replica runs it, now and when it reads its log again. So its effect must depend on the
/// <paramref name="context"/> alone: no clock, random number, file, network, setting or static state.
/// </summary>
/// <remarks>
/// Other requests of the group wait for the code. It should be quick, must not block, and must not call the node.
/// </remarks>
public delegate void CommandHandler(CommandContext context);
