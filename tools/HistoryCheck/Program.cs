using RaftKv.Tools.HistoryCheck;

return CheckCommand.Run(args);
