namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>An event in the life of a service. A round of a <see cref="RecordsRun"/> has several at once.</summary>
internal enum LifeEvent
{
    /// <summary>Half of the instances get the next release.</summary>
    Deploy,

    /// <summary>An index is replaced, or dropped and built again.</summary>
    Rebuild,

    /// <summary>One or two instances change the prices of all tickets.</summary>
    Rewrite,

    /// <summary>Hundreds of tickets expire in quick succession, while a caller looks up the oldest live one.</summary>
    Expire,

    /// <summary>The tenant has a quota of operations for some seconds.</summary>
    Throttle,

    /// <summary>The tenant has a quota of keys or bytes near its usage for some seconds.</summary>
    Fill,
    Import,
    Backup,
    Rollback,
    Flush,

    /// <summary>The tenant's partitions double, or one of them moves.</summary>
    Split,
    Kill,
}
