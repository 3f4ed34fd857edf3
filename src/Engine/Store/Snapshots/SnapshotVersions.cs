namespace RaftKv.Engine.Store.Snapshots;

/// <summary>
/// The versions of <see cref="SnapshotFormat"/> that a program reads and writes. They count from 1, and none is ever removed: a
/// cluster can stay at any feature level.
/// </summary>
/// <remarks>Invariant: a version is written only from its feature level on, and all versions are read (SnapshotVersionTests).</remarks>
/// <param name="levels">For each version, the feature level from which it is written; ascending from 0.</param>
internal sealed class SnapshotVersions(params int[] levels)
{
    /// <summary>The versions of this program. A new version appends its level, which no released program may have.</summary>
    public static SnapshotVersions Known { get; } = new(0);

    public int Newest => levels.Length;

    /// <summary>Returns the newest version that all programs of a feature level read.</summary>
    public int VersionAt(int level) => levels.Count(since => since <= level);

    /// <summary>Checks that the program reads a version.</summary>
    /// <exception cref="InvalidDataException">The version is later than <see cref="Newest"/>.</exception>
    public void Check(int version)
    {
        if (version <= Newest)
            return;
        var known = Newest == 1 ? "version 1" : $"versions 1 to {Newest}";
        throw new InvalidDataException(
            $"the snapshot has format version {version}, and this program reads {known}: install the version of RaftKv that the other nodes run");
    }
}
