using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>
/// The master keys that an operator gives a node whose data is encrypted. At some starts the node gets a new one, with the earlier one behind it
/// until the data keys are encrypted with the new one.
/// </summary>
/// <remarks>
/// A run encrypts the data of none, some or all nodes. A start with a wrong key must fail without a change.
/// </remarks>
internal sealed class MachineKeys(SeededRandom random)
{
    private const int OwnerOffset = FileFormat.HeadBytes, MasterOffset = OwnerOffset + sizeof(ulong);

    private string _current = Create(random);
    private string? _earlier;
    private KeyRing? _ring;

    /// <summary>The keys for the next start.</summary>
    public string Text => _earlier is null ? _current : $"{_current}\n{_earlier}";

    /// <summary>Creates a key.</summary>
    public static string Create(SeededRandom random) =>
        Convert.ToBase64String([.. Enumerable.Range(0, 4).SelectMany(_ => BitConverter.GetBytes(random.Next()))]);

    /// <summary>Changes the master key before some starts, once the change before is complete.</summary>
    public void Change(SimulatedFileSystem disk)
    {
        if (!KeyRing.Exists(disk, "/data"))
            return;
        if (_earlier is not null && Encoding.ASCII.GetString(disk.ReadAll(PathOfKeys), MasterOffset, 8) == MasterKey.Parse(_current, "").Id)
            _earlier = null;
        else if (_earlier is null && random.Chance(300))
            (_current, _earlier) = (Create(random), _current);
    }

    /// <summary>Returns the cipher of a segment of the log by its header; null if the disk is too damaged.</summary>
    public FileCipher? Open(SimulatedFileSystem disk, ReadOnlySpan<byte> header)
    {
        try
        {
            _ring = Read(disk);
        }
        catch (Exception e) when (e is MasterKeyException or FileNotFoundException)
        {
            // The running process still has the keys that it has read before the damage.
        }

        return _ring?.OpenCipher(header[WalSegmentHeader.Format.KeyOffset..]);
    }

    /// <summary>Reads the data keys of a disk without a change.</summary>
    private KeyRing Read(SimulatedFileSystem disk) => KeyRing.Open(
        new OverlayFileSystem(disk), "/data", MasterKey.Parse(Text, "the simulation"), BitConverter.ToUInt64(disk.ReadAll(PathOfKeys), OwnerOffset),
        static () => 0);

    private static string PathOfKeys => $"/data/{KeyRing.Format.Name}";
}
