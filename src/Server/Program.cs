using RaftKv.Server.Cli;

HomeVariable.SetIfUnknown();
Console.SetError(new Terminal.Errors(Console.Error));
if (LimitCheck.Run(args) is { } refused)
    return refused;
HostProcess.Prepare(args);
Console.SetOut(new Terminal.Output(Console.Out));
return await CommandLineRoot.RunAsync(args, Console.Error);
