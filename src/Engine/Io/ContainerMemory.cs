using System.Text;

namespace RaftKv.Engine.Io;

/// <summary>
/// The memory of Linux's control groups around this process. Their limits also count other processes and native memory, and the machine's
/// figures do not show them. Thread-safe.
/// </summary>
public sealed class ContainerMemory
{
    /// <summary>Version 1 of control groups writes "no limit" as a number above this one.</summary>
    private const long NoLimit = 1L << 60;

    private const string LimitOfVersion2 = "memory.max";

    private readonly List<(string Limit, string Usage)> _files = [];

    /// <summary>Finds the groups that have a limit.</summary>
    /// <param name="root">The directory that contains <c>proc</c> and <c>sys</c>.</param>
    public ContainerMemory(string root = "")
    {
        foreach (var line in Encoding.UTF8.GetString(SystemFile.ReadStart(root + "/proc/self/cgroup", new byte[8192])).Split('\n'))
        {
            if (line.Split(':', 3) is not [_, var controller, var group])
                continue;
            if (controller == "memory")
                AddLimits(root + "/sys/fs/cgroup/memory", group, "memory.limit_in_bytes");
            else if (controller.Length == 0)
                AddLimits(root + "/sys/fs/cgroup", group, LimitOfVersion2);
        }
    }

    /// <summary>Gets the innermost limit, in bytes; null without one.</summary>
    public long? Limit => _files is [var innermost, ..] ? ReadLimit(innermost.Limit) : null;

    /// <summary>Gets the innermost limit that counts the buffers of sockets, in bytes; null without one.</summary>
    public long? LimitWithSockets => GroupWithSockets is { } group ? ReadLimit(group.Limit) : null;

    /// <summary>Version 1 does not count sockets towards a limit.</summary>
    private (string Limit, string Usage)? GroupWithSockets =>
        _files is [var innermost, ..] && innermost.Limit.EndsWith(LimitOfVersion2, StringComparison.Ordinal) ? innermost : null;

    /// <summary>Returns the bytes that sockets take from <see cref="LimitWithSockets"/>.</summary>
    public long MeasureSockets() => GroupWithSockets is { } group ? SocketBytes(SystemFile.ReadStart(group.Usage, stackalloc byte[4096])) : 0;

    /// <summary>Returns the bytes that are left of <see cref="LimitWithSockets"/>, with the page cache; null if they are unknown.</summary>
    public long? MeasureRoom() =>
        GroupWithSockets is { } group ? ReadLimit(group.Limit) - UsedBytes(SystemFile.ReadStart(group.Usage, stackalloc byte[4096])) : null;

    /// <summary>Returns the memory of the machine or of a group, whichever can spare the least. Null if one of them is unknown.</summary>
    public MachineMemory? MeasureTightest(MachineMemory? machine)
    {
        if (machine is not { } tightest)
            return null;
        Span<byte> buffer = stackalloc byte[4096];
        foreach (var files in _files)
        {
            if (ReadLimit(files.Limit) is not { } limit || UsedBytes(SystemFile.ReadStart(files.Usage, buffer)) is not { } used)
                return null;
            var group = new MachineMemory(limit, limit - used);
            if (group.SpareBytes < tightest.SpareBytes)
                tightest = group;
        }

        return tightest;
    }

    private static long? ReadLimit(string path) => SystemFile.NumberOf(SystemFile.ReadStart(path, stackalloc byte[32]), []);

    /// <summary>The page cache does not count, because the system takes it back. Version 1 has the names with "total".</summary>
    private static long? UsedBytes(ReadOnlySpan<byte> text) =>
        (SystemFile.NumberOf(text, "total_rss"u8) ?? SystemFile.NumberOf(text, "anon"u8))
        + (SystemFile.NumberOf(text, "total_shmem"u8) ?? SystemFile.NumberOf(text, "shmem"u8) ?? 0) + SocketBytes(text);

    private static long SocketBytes(ReadOnlySpan<byte> text) => SystemFile.NumberOf(text, "sock"u8) ?? 0;

    /// <summary>The limits of outer groups apply too. A container may see its own group as the outermost one, whatever its name is.</summary>
    private void AddLimits(string mount, string innermost, string name)
    {
        for (var group = innermost; group is not null; group = Path.GetDirectoryName(group))
        {
            var path = Path.Join(mount, group, name);
            if (File.Exists(path) && ReadLimit(path) < NoLimit)
                _files.Add((path, Path.Join(mount, group, "memory.stat")));
        }
    }
}
