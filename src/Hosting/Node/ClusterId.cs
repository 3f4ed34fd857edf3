using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Node;

internal static class ClusterId
{
    /// <summary>
    /// Returns the id that tells a new cluster from others with the same node names. It derives from the cluster's name,
    /// or from the members' addresses without one. The data directories keep it.
    /// </summary>
    public static ulong Of(string? name, IEnumerable<Member> members)
    {
        var founding = name is not null ? $"named {name}" : string.Join(',', members.Select(m => $"{m.Name}={m.Address}"));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes($"raftkv cluster {founding}"));
        return BinaryPrimitives.ReadUInt64LittleEndian(hash) | 1;
    }
}
