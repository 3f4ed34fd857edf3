namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Workloads of a run. With few workloads, many clients use the same keys. Scenario files contain these names, so they never change.
/// </summary>
[Flags]
internal enum WorkloadKinds
{
    /// <summary>Reads, writes, compare-and-sets and appends of single keys.</summary>
    Registers = 1,

    /// <summary>Transfers between accounts.</summary>
    Bank = 2,

    /// <summary>Transactions on lists.</summary>
    Lists = 4,

    /// <summary>Keys with a time to live.</summary>
    Expiry = 8,

    /// <summary>Locks.</summary>
    Locks = 16,

    /// <summary>Watches.</summary>
    Watches = 32,

    /// <summary>Keyspace notifications.</summary>
    Notifications = 64,

    /// <summary>Tenants and their tokens.</summary>
    Tenants = 128,

    /// <summary>Consistent cuts through all groups.</summary>
    Cuts = 256,

    /// <summary>Backups, and restores of them.</summary>
    Restores = 512,

    /// <summary>Small and large hashes.</summary>
    Hashes = 1024,

    /// <summary>Small and large lists, sets, sorted sets and streams.</summary>
    Collections = 2048,

    /// <summary>Work queues with leases and dead letters.</summary>
    Queues = 4096,

    /// <summary>Restores that replace a tenant while its clients work.</summary>
    Rollbacks = 8192,

    /// <summary>Increments that are sent without waiting, while partitions move with slow hand-overs.</summary>
    Order = 16384,

    /// <summary>Pipelines that mix reads, writes and transactions.</summary>
    Pipelines = 32768,

    /// <summary>Most clients of the other workloads are .NET clients without data. Needs partitions that move.</summary>
    Remote = 65536,

    /// <summary>Transactions that read ranges and then write, while their tenant is split, moved and rolled back.</summary>
    Ranges = 131072,

    /// <summary>The Redis clients of the other workloads send most of their commands as Lua scripts.</summary>
    Scripts = 262144,

    /// <summary>The workloads that share most runs. The others are chosen separately.</summary>
    All = Registers | Bank | Lists | Expiry | Locks,
}
