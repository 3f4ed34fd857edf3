using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Hosting.Cluster;

/// <summary>Shows and rotates the keys of this node's data directory. Each node has its own data keys. Thread-safe.</summary>
internal sealed class NodeEncryption(string name, IFileSystem files, DataDirectory directory)
{
    private static readonly FileFormat[] Encrypted =
        [WriteAheadLog.Format, FasterStateStore.Format, FasterStateStore.LogFormat, FasterStateStore.KeyFileFormat];

    /// <summary>Returns the keys, and how much of the data each of them encrypts.</summary>
    /// <exception cref="IOException">The disk failed.</exception>
    public EncryptionDescription Describe()
    {
        if (directory.Keys is not { } keys)
            return new EncryptionDescription(name, null, []);
        var bytes = KeyRing.CountBytes(files, [directory.WalPath, .. Enumerable.Range(0, directory.Stores).Select(directory.StorePath)], Encrypted);
        return new EncryptionDescription(name, keys.MasterKeyId,
            [.. keys.Keys.Reverse().Select(key => new DataKeyDescription(key.Number, key.Created, bytes.GetValueOrDefault(key.Number)))]);
    }

    /// <summary>Adds a data key, which new files get. False if the data is not encrypted.</summary>
    /// <inheritdoc cref="Describe"/>
    public bool Rotate()
    {
        if (directory.Keys is not { } keys)
            return false;
        keys.Rotate();
        return true;
    }
}
