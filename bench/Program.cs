using System.CommandLine;
using RaftKv.Bench.Backup;
using RaftKv.Bench.Clients;
using RaftKv.Bench.Costs;
using RaftKv.Bench.Curves;
using RaftKv.Bench.Cuts;
using RaftKv.Bench.Delay;
using RaftKv.Bench.Engines;
using RaftKv.Bench.Failover;
using RaftKv.Bench.Load;
using RaftKv.Bench.Locks;
using RaftKv.Bench.Memory;
using RaftKv.Bench.Micro;
using RaftKv.Bench.Neighbours;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Peers.Embedded;
using RaftKv.Bench.Pipelines;
using RaftKv.Bench.Placement;
using RaftKv.Bench.Postgres;
using RaftKv.Bench.Queues;
using RaftKv.Bench.Restore;
using RaftKv.Bench.Scale;
using RaftKv.Bench.Scripts;
using RaftKv.Bench.Slow;
using RaftKv.Bench.Start;
using RaftKv.Bench.Watch;

var root = new RootCommand("RaftKv's measurements")
{
    MemoryCommand.Create(),
    ChainCommand.Create(),
    ElementsCommand.Create(),
    LoadCommand.Create(), LocksCommand.Create(), FailoverCommand.Create(), CurvesCommand.Create(), PeersCommand.Create(), CompareCommand.Create(),
        EmbeddedWorker.Create(), MicroCommand.Create(), PlannerCommand.Create(), RestoreCommand.Create(), RingCommand.Create(),
        ScaleCommand.Create(),
        NeighbourCommand.Create(),
        ScaleNode.Create(), SlowCommand.Create(), WatchCommand.Create(), CutsCommand.Create(), BackupCommand.Create(), QueueCommand.Create(),
        RestartCommand.Create(), StartCommand.Create(), PipelineCommand.Create(), CustomersCommand.Create(),
        BusyKeyCommand.Create(), ScriptsCommand.Create(), SubscriptionCommand.Create(), CostCommand.Create(),
        ClientCommand.Create(), ClientFootprint.Create(), DelayCommand.Create(), EnginesCommand.Create(), RecordsCommand.Create(),
        PostgresCommand.Create(),
};
// After Ctrl+C there must be time to stop servers and delete their data.
return await root.Parse(args).InvokeAsync(new InvocationConfiguration { ProcessTerminationTimeout = TimeSpan.FromSeconds(30) });
