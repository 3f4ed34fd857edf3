using System.Buffers.Binary;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>The optional file <c>history</c>: the change histories of a node's groups between a stop and the next start.</summary>
/// <remarks>
/// Format: magic "RAFTKVHS" (8), version (4), number of the data key or 0 (4), salt (32), then a <see cref="HistoryStream"/> whose identity is this
/// header and the owner (8). Its body has for each group a byte 1, the group (4) and a <see cref="SavedHistory"/>, and ends with a byte 0.
/// The file is not synced, because a reader finds each missing piece. Tests of all invariants: <c>HistoryFileTests</c>.
/// Invariant: a group gets its whole history or none. The groups before a damaged piece get theirs.
/// Invariant: the file is deleted when it is read, also if it is unusable.
/// Invariant: a write that has run out of time begins no further piece and deletes nothing, because the directory may have a new owner.
/// </remarks>
/// <param name="files">The file system.</param>
/// <param name="directory">The data directory.</param>
/// <param name="keys">The keys of the directory; null for a plain one.</param>
/// <param name="owner">The incarnation of the directory.</param>
internal sealed class HistoryFile(IFileSystem files, string directory, KeyRing? keys, ulong owner)
{
    public const string Name = "history";

    private const int HeaderBytes = FileFormat.HeadBytes + KeyRing.FileHeaderBytes;

    private static readonly FileFormat Format = new(Name, "RAFTKVHS", oldest: 1, newest: 1);

    public string FullPath { get; } = Path.Combine(directory, Name);

    /// <summary>Replaces the file, and disposes the histories. Returns the reason if the file is missing or incomplete, else null.</summary>
    public async Task<string?> TryWriteAsync(IReadOnlyList<KeyValuePair<uint, SavedHistory>> histories, TimeSpan atMost)
    {
        using var abandoned = new CancellationTokenSource();
        try
        {
            var (header, token) = (new byte[HeaderBytes], abandoned.Token);
            Format.Head(1).CopyTo(header, 0);
            FileCipher.CreateSalt().CopyTo(header.AsSpan(^FileCipher.SaltBytes..));
            // Not in the task, which may outlast the lock of the directory: a new data key changes the file of the keys.
            var cipher = keys?.CreateCipher(header.AsSpan(FileFormat.HeadBytes));
            return await Task.Run(() => TryWrite(histories, header, cipher, token)).WaitAsync(atMost, Ambient.Time).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            await abandoned.CancelAsync().ConfigureAwait(false);
            return $"the disk has not taken it within {(long)atMost.TotalMilliseconds} ms";
        }
        catch (Exception e) when (IsExpected(e))
        {
            return e.Message;
        }
    }

    /// <summary>Gives each group its history, and deletes the file. Returns the reason if a file exists and that fails, else null.</summary>
    /// <param name="findMachine">Returns the state machine of a group; null if the node has no replica of it.</param>
    public string? TryReadAndDelete(Func<uint, StateMachine?> findMachine)
    {
        var exists = false;
        var problem = Try(() =>
        {
            exists = files.FileExists(FullPath);
            if (exists)
                Read(findMachine);
        });
        return (exists ? Try(() => files.DeleteFile(FullPath)) : null) ?? problem;
    }

    private static bool IsExpected(Exception e) =>
        e is IOException or InvalidDataException or UnauthorizedAccessException or OutOfMemoryException or OperationCanceledException;

    private static string? Try(Action action)
    {
        try
        {
            action();
            return null;
        }
        catch (Exception e) when (IsExpected(e))
        {
            return e.Message;
        }
    }

    private string? TryWrite(IReadOnlyList<KeyValuePair<uint, SavedHistory>> histories, byte[] header, FileCipher? cipher, CancellationToken token)
    {
        var problem = Try(() => Write(histories, header, cipher, token));
        if (problem is not null && !token.IsCancellationRequested)
            Try(() => files.DeleteFile(FullPath));
        foreach (var (_, history) in histories)
            history.Dispose();
        return problem;
    }

    private void Write(IReadOnlyList<KeyValuePair<uint, SavedHistory>> histories, byte[] header, FileCipher? cipher, CancellationToken token)
    {
        // The next start writes other files before it deletes this one.
        if (files.FreeBytes(directory) / 2 < histories.Sum(saved => saved.Value.Bytes))
            throw new DiskFullException("it would take more than half of the free space");
        token.ThrowIfCancellationRequested();
        files.DeleteFile(FullPath);
        using var file = files.Open(FullPath, OpenMode.CreateNew);
        file.Write(0, header);
        using var body = new HistoryStream(file, HeaderBytes, IdentityOf(header), cipher, token);
        using var writer = new BinaryWriter(body);
        foreach (var (group, history) in histories)
        {
            writer.Write(true);
            writer.Write(group);
            history.WriteTo(writer);
        }

        writer.Write(false);
        body.Complete();
    }

    private void Read(Func<uint, StateMachine?> findMachine)
    {
        using var file = files.OpenForReading(FullPath);
        var header = new byte[HeaderBytes];
        if (file.Read(0, header) < HeaderBytes || !header.AsSpan().StartsWith(Format.Head(1)))
            throw new InvalidDataException("it is damaged, or of a later version");
        var cipher = keys is null ? null
            : keys.OpenCipher(header.AsSpan(FileFormat.HeadBytes)) ?? throw new InvalidDataException("it has no data key of this directory");
        using var body = new HistoryStream(file, HeaderBytes, IdentityOf(header), cipher, CancellationToken.None);
        using var reader = new BinaryReader(body);
        while (reader.ReadBoolean())
        {
            if (findMachine(reader.ReadUInt32()) is { } machine)
                machine.ContinueHistory(reader);
            else
                SavedHistory.Skip(reader);
        }
    }

    private byte[] IdentityOf(byte[] header)
    {
        byte[] identity = [.. header, .. new byte[sizeof(ulong)]];
        BinaryPrimitives.WriteUInt64LittleEndian(identity.AsSpan(HeaderBytes), owner);
        return identity;
    }
}
