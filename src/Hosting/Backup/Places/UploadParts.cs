namespace RaftKv.Hosting.Backup;

/// <summary>Lengths of the parts of an upload. S3 takes 10,000 parts, and the length of a backup is not known before, so later parts grow.</summary>
/// <param name="ShortBytes">Length of the first parts, which are kept in memory.</param>
/// <param name="ShortCount">Number of these parts.</param>
internal sealed record UploadParts(int ShortBytes, int ShortCount)
{
    private const int PartsPerDoubling = 500, MaxDoublings = 9;

    /// <summary>Begins with the shortest part that S3 allows, and reaches 6 TiB.</summary>
    public static UploadParts Default { get; } = new(5 << 20, 4_000);

    /// <summary>Returns the length of a part, counted from 0.</summary>
    public long BytesOf(int part) =>
        part < ShortCount ? ShortBytes : (long)ShortBytes << Math.Min(MaxDoublings, 1 + ((part - ShortCount) / PartsPerDoubling));
}
