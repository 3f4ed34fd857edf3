namespace RaftKv.Hosting.Backup;

/// <summary>An amount of data in a restore.</summary>
/// <param name="Records">Number of keys and elements.</param>
/// <param name="Bytes">Bytes of their names and values.</param>
internal readonly record struct RestoreSize(long Records, long Bytes)
{
    /// <summary>Loading a record takes about as long as loading this many more bytes.</summary>
    private const int RecordWork = 500;

    /// <summary>A measure that is roughly proportional to the time of loading.</summary>
    public double Work => Bytes + ((double)Records * RecordWork);

    /// <summary>Returns what a backup says about the tenants that are restored. A number that it does not tell is 0.</summary>
    public static RestoreSize Announced(BackupHeader header, IReadOnlyList<BackupTenant> all, IReadOnlyList<BackupTenant> restored)
    {
        var partitions = restored.SelectMany(tenant => tenant.Partitions).ToList();
        var (records, bytes) = (partitions.Sum(p => p.Keys + p.Elements), partitions.Sum(p => p.Bytes));
        // The header of a partial backup can count the tenants that were left out.
        var isWhole = !header.IsPartial && restored.Count == all.Count;
        return new(records, bytes == 0 && isWhole ? Math.Max(0, header.ExpectedBytes - (records * BackupHeader.RecordOverhead)) : bytes);
    }

    /// <summary>Completes this announced size with the mean length of the records that were read. Returns null if it tells too little.</summary>
    public RestoreSize? EstimateTotal(RestoreSize read) =>
        Bytes > 0 && Bytes >= read.Bytes ? this with { Records = Records > 0 ? Records : Scale(read.Records, Bytes, read.Bytes) }
        : Records > 0 && read.Records > 0 ? this with { Bytes = Scale(read.Bytes, Records, read.Records) }
        : null;

    private static long Scale(long value, long total, long done) => (long)(value * Math.Max(1, total / Math.Max(1.0, done)));
}
