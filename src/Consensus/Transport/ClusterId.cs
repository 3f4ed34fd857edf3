using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// The id of a cluster. Its lower half is a hash of the settings, by which founders recognize each other. The founding draws its upper half,
/// so a cluster that is created again with the same settings has another id. Up to version 0.4, both halves came from the hash.
/// </summary>
public static class ClusterId
{
    private const ulong SettingsBits = uint.MaxValue;

    /// <summary>Returns the id before the founding. It derives from the cluster's name, or from the members' addresses without one.</summary>
    public static ulong Provisional(string? name, IEnumerable<(string Name, string Address)> members)
    {
        var founding = name is not null ? $"named {name}" : string.Join(',', members.Select(m => $"{m.Name}={m.Address}"));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes($"raftkv cluster {founding}"));
        return BinaryPrimitives.ReadUInt64LittleEndian(hash) | 1;
    }

    /// <summary>Returns the final id, with the upper half of a random number.</summary>
    public static ulong Founded(ulong provisional, ulong random) => (random & ~SettingsBits) | (provisional & SettingsBits);

    /// <summary>True if two ids come from the same name or addresses. They can still belong to two foundings.</summary>
    public static bool HaveSameSettings(ulong one, ulong other) => ((one ^ other) & SettingsBits) == 0;
}
