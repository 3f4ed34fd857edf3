using System.Net;
using System.Threading.Channels;

namespace RaftKv.Engine;

/// <summary>Replaces the clock, the random numbers and the thread pool for the code on its thread. See <see cref="Ambient"/>.</summary>
public interface ISimulator
{
    TimeProvider Time { get; }

    Random Random { get; }

    /// <summary>Runs work as a later event.</summary>
    void Post(Action work);

    /// <summary>Runs other events until a condition holds.</summary>
    void RunUntil(Func<bool> condition);

    /// <summary>Keeps an object whose collection would make a run depend on the garbage collector.</summary>
    void KeepAlive(object item);

    /// <summary>Returns a view of a channel whose waiting readers and writers continue as events.</summary>
    Channel<T> Adopt<T>(Channel<T> channel);

    /// <summary>Returns the addresses that the simulation's DNS has for a name; null if it has no entry.</summary>
    IPAddress[]? FindAddresses(string host) => null;
}
