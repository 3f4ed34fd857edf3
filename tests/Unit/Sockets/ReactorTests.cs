using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

[Trait(Tier.Name, Tier.Gate)]
public class ReactorTests
{
    private const long Minute = 60_000_000_000;

    [Fact]
    public void No_wake_up_is_lost_between_two_threads()
    {
        const int Rounds = 50_000;
        using var reactor = new Reactor();
        var (written, seen) = (0, 0);
        var writer = new Thread(() =>
        {
            for (var i = 1; i <= Rounds; i++)
            {
                Volatile.Write(ref written, i);
                reactor.Wake();
                // Sometimes wait until the value was seen, so that the other thread falls asleep.
                while (i % 3 == 0 && Volatile.Read(ref seen) < i)
                    Thread.Yield();
            }
        });
        writer.Start();
        while (seen < Rounds)
        {
            // A missed wake-up would let it sleep for a minute.
            var before = Stopwatch.GetTimestamp();
            reactor.Wait(Minute, () => Volatile.Read(ref written) == seen);
            Assert.InRange(Stopwatch.GetElapsedTime(before).TotalSeconds, 0, 30);
            Volatile.Write(ref seen, Volatile.Read(ref written));
        }

        writer.Join();
    }

    [Fact]
    public void Posted_work_runs_on_the_owner_s_thread_and_work_that_it_posts_runs_next_time()
    {
        using var reactor = new Reactor();
        var ran = new List<int>();
        reactor.Post(new Work(() =>
        {
            ran.Add(Environment.CurrentManagedThreadId);
            reactor.Post(new Work(() => ran.Add(0)));
        }));
        Assert.False(reactor.Wait(Minute, static () => true));
        reactor.RunPosted();
        Assert.Equal([Environment.CurrentManagedThreadId], ran);
        reactor.RunPosted();
        Assert.Equal(2, ran.Count);
    }

    [Fact]
    public void A_wait_ends_at_its_timeout_and_a_zero_timeout_only_polls()
    {
        using var reactor = new Reactor();
        Assert.False(reactor.Wait(0, static () => true));
        // The runtime's signal for a garbage collection also ends a wait.
        var longest = TimeSpan.Zero;
        for (var i = 0; i < 5; i++)
        {
            var before = Stopwatch.GetTimestamp();
            Assert.False(reactor.Wait(20_000_000, static () => true));
            longest = new[] { longest, Stopwatch.GetElapsedTime(before) }.Max();
        }

        Assert.InRange(longest.TotalMilliseconds, 15, 30_000);
        Assert.Throws<ArgumentOutOfRangeException>(() => reactor.Wait(-1, static () => true));
    }

    [Fact]
    public void Waking_a_closed_reactor_has_no_effect()
    {
        var reactor = new Reactor();
        reactor.Dispose();
        reactor.Wake();
        reactor.Post(new Work(() => Assert.Fail("a closed reactor ran work")));
    }

    /// <summary>With hundreds of active clients, other nodes are served first, and the owner can send heartbeats in between.</summary>
    [SkippableFact]
    public void Nodes_are_served_before_clients_and_many_clients_in_several_steps()
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        using var reactor = new Reactor();
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var served = new List<string>();
        var sockets = new List<IDisposable>();
        var senders = new List<Socket>();
        for (var i = 0; i < 40; i++)
            Connect($"client {i}", isUrgent: false);
        Connect("node", isUrgent: true);
        reactor.Wait(Minute, static () => true);
        reactor.Dispatch();
        served.Clear();
        senders.ForEach(sender => sender.Send("x"u8));
        reactor.Wait(Minute, static () => true);
        reactor.Dispatch();
        Assert.Equal("node", served[0]);
        Assert.InRange(served.Count, 2, 39);
        while (served.Count < 41)
        {
            // A wait returns at once while events are pending.
            Assert.True(reactor.Wait(Minute, static () => true));
            reactor.Dispatch();
        }

        Assert.Equal(41, served.Distinct().Count());
        sockets.ForEach(socket => socket.Dispose());

        void Connect(string name, bool isUrgent)
        {
            var sender = new Socket(SocketType.Stream, ProtocolType.Tcp);
            sender.Connect(listener.LocalEndpoint);
            senders.Add(sender);
            var socket = new ReactorSocket(reactor, listener.AcceptSocket(), () =>
            {
                served.Add(name);
                // The duration of many requests.
                for (var began = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(began).TotalMilliseconds < 1;)
                    Thread.SpinWait(100);
            }, static () => { }, isUrgent);
            Assert.Equal(SocketError.WouldBlock, socket.Receive(new byte[1], out _));
            sockets.AddRange([sender, socket]);
        }
    }

    /// <summary>
    /// A node that receives more than it can process must still serve its other connections, or its groups lose their leaders.
    /// </summary>
    [SkippableTheory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_sender_as_fast_as_the_reader_does_not_occupy_the_thread(bool isUrgent)
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        const int MaxReceived = 64 << 20;
        using var reactor = new Reactor();
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var sender = new Socket(SocketType.Stream, ProtocolType.Tcp);
        sender.Connect(listener.LocalEndpoint);
        var (bytes, received) = (new byte[16 << 10], 0L);
        ReactorSocket? socket = null;
        socket = new ReactorSocket(reactor, listener.AcceptSocket(), Receive, static () => { }, isUrgent);
        Receive();
        for (var i = 0; i < 4; i++)
            sender.Send(bytes);
        reactor.Wait(Minute, static () => true);
        reactor.Dispatch();
        Assert.InRange(received, 64 << 10, 5 << 20);
        var before = received;
        reactor.RunPosted();
        reactor.Wait(Minute, static () => true);
        reactor.Dispatch();
        Assert.InRange(received, before + 1, before + (10 << 20));
        socket.Dispose();

        // Sends as much as was received.
        void Receive()
        {
            while (received < MaxReceived && socket!.Receive(bytes, out var count) == SocketError.Success && count > 0)
            {
                received += count;
                sender.Send(bytes.AsSpan(0, count));
            }
        }
    }

    /// <summary>Otherwise two threads would run callbacks of one socket.</summary>
    [SkippableFact]
    public void A_socket_moves_only_while_its_reactor_has_no_work_for_it()
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        using var reactor = new Reactor();
        using var other = new Reactor();
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var hasMoved = new List<bool>();
        var (served, buffer) = (0, new byte[8]);
        List<Socket> clients = [];
        List<ReactorSocket> sockets = [];
        for (var i = 0; i < 2; i++)
        {
            var number = i;
            clients.Add(new Socket(SocketType.Stream, ProtocolType.Tcp));
            clients[i].Connect(listener.LocalEndpoint);
            sockets.Add(new ReactorSocket(reactor, listener.AcceptSocket(), () => OnReadable(number), static () => { }));
            Assert.Equal(SocketError.WouldBlock, sockets[i].Receive(buffer, out _));
        }

        Assert.False(sockets[0].TryMoveTo(other), "it moved beside the thread of its reactor");
        RunOn(reactor, () =>
        {
            // In a batch, the send ends after this work.
            var isInBatch = sockets[0].Send("x"u8, out _) == SocketError.WouldBlock;
            Assert.Equal(!isInBatch, sockets[0].TryMoveTo(other));
        });
        RunOn(reactor, () => Assert.True(sockets[0].TryMoveTo(other)));
        RunOn(other, () => Assert.True(sockets[0].TryMoveTo(reactor)));

        // Both are served in one round, and each tries to move the other one.
        clients.ForEach(client => client.Send("x"u8));
        while (served < 2)
            Serve(reactor);
        Assert.Equal([false, true], hasMoved);
        clients.ForEach(client => client.Send("x"u8));
        while (served < 3)
            Serve(reactor);
        while (served < 4)
            Serve(other);
        sockets.ForEach(socket => socket.Dispose());
        clients.ForEach(client => client.Dispose());

        void OnReadable(int number)
        {
            if (served++ < 2)
                hasMoved.Add(sockets[1 - number].TryMoveTo(other));
            while (sockets[number].Receive(buffer, out _) == SocketError.Success)
            {
            }
        }

        static void RunOn(Reactor reactor, Action work)
        {
            reactor.Post(new Work(work));
            reactor.RunPosted();
        }

        static void Serve(Reactor reactor)
        {
            reactor.Wait(Minute, static () => true);
            reactor.Dispatch();
        }
    }

    /// <summary>The callbacks take time, and the owner must send heartbeats in between.</summary>
    [SkippableFact]
    public void Completed_sends_of_a_batch_are_reported_in_several_steps()
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        using var reactor = new Reactor();
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var reported = 0;
        var sockets = new List<(Socket Client, ReactorSocket Server)>();
        for (var i = 0; i < 40; i++)
        {
            var client = new Socket(SocketType.Stream, ProtocolType.Tcp);
            client.Connect(listener.LocalEndpoint);
            sockets.Add((client, new ReactorSocket(reactor, listener.AcceptSocket(), static () => { }, () =>
            {
                reported++;
                for (var began = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(began).TotalMilliseconds < 1;)
                    Thread.SpinWait(100);
            })));
        }

        var batched = 0;
        reactor.Post(new Work(() => batched = sockets.Count(s => s.Server.Send("+OK"u8, out _) == SocketError.WouldBlock)));
        reactor.RunPosted();
        var reply = new byte[3];
        Assert.All(sockets, s => Assert.Equal(3, s.Client.Receive(reply)));
        // Without io_uring, each socket is sent to separately.
        if (batched > 0)
            Assert.InRange(reported, 1, 39);
        while (reported < batched)
        {
            Assert.True(reactor.Wait(Minute, static () => true));
            reactor.Dispatch();
        }

        Assert.Equal(batched, reported);
        sockets.ForEach(s =>
        {
            s.Client.Dispose();
            s.Server.Dispose();
        });
    }

    private sealed class Work(Action action) : IThreadPoolWorkItem
    {
        public void Execute() => action();
    }
}
