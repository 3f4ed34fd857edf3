using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace RaftKv.Server.Cli;

/// <summary>
/// Loopback ports for the nodes of <c>raftkv dev</c>: the ports that the user names, or the first free ones from 7101, a range
/// from which no system assigns ports by itself. They may differ at each start, because nodes can change their addresses.
/// </summary>
internal static class DevPorts
{
    public const int First = 7101;

    public const int Last = 7199;

    public static IReadOnlyList<int> Choose(int count)
    {
        var free = Enumerable.Range(First, Last - First + 1).Where(IsFree).Take(count).ToList();
        return free.Count == count
            ? free
            : throw new CommandLineException(ExitCode.CannotStart,
            $"the nodes need {count} free ports between {First} and {Last} on 127.0.0.1, but only {free.Count} are free");
    }

    /// <summary>Returns the ports in a text such as <c>7201,7202,7203</c>.</summary>
    /// <param name="option">Name of the flag in messages.</param>
    /// <exception cref="CommandLineException">The text does not have <paramref name="count"/> different ports.</exception>
    public static IReadOnlyList<int> Parse(string option, string text, int count)
    {
        var ports = text.Split(',', StringSplitOptions.TrimEntries)
            .Select(p => ushort.TryParse(p, NumberStyles.None, CultureInfo.InvariantCulture, out var port) ? port : 0).ToList();
        return ports.Count == count && !ports.Contains(0) && ports.Distinct().Count() == count
            ? ports
            : throw CommandLineException.Usage(
                $"{option} is '{Terminal.Printable(text)}'; allowed: {count} different ports, as in 7201,7202,7203");
    }

    private static bool IsFree(int port)
    {
        try
        {
            using var probe = new TcpListener(IPAddress.Loopback, port);
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
