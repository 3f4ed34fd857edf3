namespace RaftKv.Hosting.Backup;

/// <summary>A stream of a file in a place, of which a reader can skip parts.</summary>
internal interface IRangedStream
{
    /// <summary>Moves to an offset, and announces that all bytes up to <paramref name="end"/> will be read. Reads can go on behind it.</summary>
    void Expect(long offset, long end);
}
