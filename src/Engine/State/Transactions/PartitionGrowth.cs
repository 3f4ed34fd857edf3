namespace RaftKv.Engine.State.Transactions;

/// <summary>Growth of a partition when a prepared transaction commits. The partition's quota already includes it.</summary>
internal readonly record struct PartitionGrowth(uint Partition, long Keys, long Bytes, long Elements = 0)
{
    public long Of(QuotaKind quota) => quota switch { QuotaKind.Bytes => Bytes, QuotaKind.Keys => Keys, _ => Elements };
}
