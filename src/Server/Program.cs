using RaftKv.Hosting.Node;
using RaftKv.Server.Cli;
using RaftKv.Server.Cli.Processes;

HomeVariable.SetIfUnknown();
Console.SetError(new Terminal.Errors(Console.Error));
if (LimitCheck.Run(args) is { } refused)
    return refused;
NativeHeap.ReturnFreedBlocks();
if (args is ["serve", ..])
    RecoveryWarmUp.Begin();
Console.SetOut(new Terminal.Output(Console.Out));
return await CommandLineRoot.RunAsync(args, Console.Error);
