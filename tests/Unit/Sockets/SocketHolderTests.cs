using System.Net;
using System.Net.Sockets;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

[Trait(Tier.Name, Tier.Gate)]
public sealed class SocketHolderTests
{
    /// <summary>When the process is killed, the kernel closes the descriptors of this thread first.</summary>
    [SkippableFact]
    public void A_kept_socket_is_open_in_one_thread_only_until_the_remote_end_closes_it()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        string kept;
        Socket other;
        using (var socket = new Socket(SocketType.Stream, ProtocolType.Tcp))
        {
            socket.Connect(listener.LocalEndpoint);
            other = listener.AcceptSocket();
            var isKept = SocketHolder.TryKeep(socket);
            if (!isKept)
            {
                other.Dispose();
                Assert.False(OperatingSystem.IsLinux(), "this system should have close_range(2)");
            }

            Skip.IfNot(isKept, "the system has no close_range(2)");
            kept = new FileInfo($"/proc/self/fd/{socket.Handle}").LinkTarget!;
        }

        using (other)
        {
            Assert.DoesNotContain(kept, Open("/proc/self/fd"));
            Assert.Contains(kept, Open($"/proc/self/task/{Holder()}/fd"));
            other.Shutdown(SocketShutdown.Send);
            other.ReceiveTimeout = 20_000;
            Assert.Equal(0, other.Receive(new byte[1]));
        }
    }

    private static string Holder() => Path.GetFileName(Directory.GetDirectories("/proc/self/task").Single(IsHolder));

    private static bool IsHolder(string task)
    {
        try
        {
            return File.ReadAllText($"{task}/comm").Trim() == "raftkv-keeper";
        }
        catch (IOException)
        {
            // A thread of another test has ended.
            return false;
        }
    }

    private static List<string?> Open(string folder) => [.. Directory.GetFileSystemEntries(folder).Select(entry => new FileInfo(entry).LinkTarget)];
}
