namespace RaftKv.Hosting.Backup;

/// <summary>Chooses the length of an upload's parts. Cloudflare R2 requires one length for all but the last, and S3 takes 10,000 parts.</summary>
/// <param name="ShortBytes">Length of the shortest parts. Only these are kept in memory.</param>
/// <param name="PlannedCount">Maximum number of parts for an object that is as long as expected.</param>
internal sealed record UploadParts(int ShortBytes, int PlannedCount)
{
    /// <summary>The longest block of Azure. S3 takes a little more.</summary>
    private const long MaxBytes = 4_000L << 20;

    /// <summary>Has the shortest part that S3 allows, and room for two and a half times the expected length.</summary>
    public static UploadParts Default { get; } = new(5 << 20, 4_000);

    /// <summary>Returns the length of the parts for an object of about a length.</summary>
    public long BytesFor(long expectedBytes) => Math.Clamp(((expectedBytes - 1) / PlannedCount) + 1, ShortBytes, MaxBytes);
}
