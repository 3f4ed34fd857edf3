using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Cluster;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

/// <summary>
/// Short requests for large results, from several clients of which some do not read. Every case requests a multiple of the allowed memory.
/// The garbage collector measures the memory in use while nothing runs. Each connection still returns complete replies or was closed.
/// </summary>
[Collection(nameof(MeasuresMemory))]
[Trait(Tier.Name, Tier.Gate)]
public class RespMemoryFuzzTests
{
    /// <summary>The measurement covers the whole process, so no other test may run meanwhile.</summary>
    [CollectionDefinition(nameof(MeasuresMemory), DisableParallelization = true)]
    public class MeasuresMemory;

    private const int Value = 32 << 10, Clients = 6, Pipe = 64 << 10;
    private const long MaxMemory = 1 << 20;

    /// <summary>
    /// Memory limit of all clients; per client the unreported part, its pipes and one additional reply; plus pooled memory and the test's
    /// own.
    /// </summary>
    private const long Bound = MaxMemory + (Clients * (ClientMemory.ReportStep + (2 * Pipe) + (16 * Value))) + (24 << 20);

    private static readonly RespLimits Limits = new()
    {
        MaxKeyBytes = 1024, MaxValueBytes = Value, MaxCommandBytes = 2 * Value, MaxArguments = 4096, MaxPendingOperations = 1024,
        OutputHighWater = 8 << 10, MaxQueuedBytes = 2 * Value,
        MaxPendingBytes = 4 * Value, MaxReplyBytes = 4 * Value, MaxLocalReplyBytes = 8 * Value, MaxWatchedKeys = 200,
        MaxWatchedBytes = 16 << 10,
    };

    [Fact]
    public void Memory_stays_bounded_when_clients_request_large_replies_and_do_not_read_them()
    {
        long most = 0, asked = 0;
        foreach (var seed in CaseCount.Seeds(15))
        {
            try
            {
                var (held, wanted) = Play(seed);
                most = Math.Max(most, held);
                asked += wanted;
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                throw new InvalidOperationException($"RAFTKV_SEED={seed}: {e.Message}", e);
            }
        }

        Assert.InRange(asked, MaxMemory, long.MaxValue);
    }

    private static (long Held, long Wanted) Play(ulong seed)
    {
        var random = new SeededRandom(seed);
        using var executor = new MemoryExecutor(MemoryExecutorMode.Manual) { Time = 1_000_000, HasLease = random.Below(2) == 0 };
        executor.SupportsChains = seed % 2 == 0;
        if (executor.SupportsChains)
            executor.FeatureLevel = Engine.State.FeatureLevel.Current;
        var cluster = new ClusterDescription([new("n1", "a:1", true)], 1, [new(1, "n1", 3, 10, 10, ["n1"], [])]);
        var server = new RespServer(
            new ServerContext(executor, new FixedRoute(new PartitionRoute(1, 0)), () => cluster, NullLogger.Instance) { Limits = Limits },
                static item => item.Execute(), MaxMemory);
        var clients = Enumerable.Range(0, Clients).Select(i => new Client(server, executor, takesNothing: random.Below(2) == 0)).ToList();
        clients[0].Send(string.Concat(Enumerable.Range(0, 4).Select(i => Encode("SETRANGE", $"k{i}", $"{Value - 1}", "x"))));
        executor.Turn();
        var before = GC.GetTotalMemory(forceFullCollection: true);
        long wanted = 0, most = 0;
        for (var step = 0; step < 40; step++)
        {
            var client = clients[random.Below(Clients)];
            var request = Request(random, out var reply);
            wanted += reply;
            client.Send(request);
            for (var turns = random.Below(4); turns > 0; turns--)
                executor.Turn();
            foreach (var other in clients)
                other.TakeSome();
            if (step % 20 != 19)
                continue;
            while (executor.Waiting > 0)
            {
                executor.Turn();
                foreach (var other in clients)
                    other.TakeSome();
            }

            most = Math.Max(most, GC.GetTotalMemory(forceFullCollection: true) - before - clients.Sum(c => c.Unsent) - PooledArrays.KeptBytes);
            Assert.InRange(most, long.MinValue, Bound);
        }

        foreach (var client in clients)
            client.Finish();
        Assert.All(clients, c => Assert.True(c.IsClosed, "a connection is still open after its client has gone and has been answered"));
        Assert.Equal(0, server.HeldBytes);
        foreach (var client in clients)
            client.Dispose();
        return (most, wanted);
    }

    private static string Request(SeededRandom random, out long reply)
    {
        var count = new[] { 1, 60, 300, 1000 }[random.Below(4)];
        var keys = Enumerable.Range(0, count).Select(_ => $"k{random.Below(5)}").ToArray();
        reply = (long)count * Value;
        switch (random.Below(8))
        {
            case 0:
                return string.Concat(keys.Select(k => Encode("GET", k)));
            case 1:
                return Encode(["MGET", .. keys]);
            case 2:
                return Encode("MULTI") + string.Concat(keys.Select(k => random.Below(5) == 0 ? Encode("GETEX", k, "PERSIST") : Encode("GET", k)))
                    + Encode("EXEC");
            case 3:
                return Encode(["WATCH", .. keys.Select((k, i) => $"{k}{new string('w', 100)}{i}")]);
            case 4:
                return string.Concat(keys.Select(k => Encode("GETEX", k, "EX", "100")));
            case 5:
                return string.Concat(keys.Select(k => Encode("SETRANGE", k, $"{Value - 1}", "y")));
            case 6:
                return Encode("MULTI") + string.Concat(keys.Select(_ => Encode("COMMAND"))) + Encode("EXEC");
            default:
                reply = Value;
                return Encode("SET", "k4", new string('v', Value))[..^(1 + random.Below(Value))];
        }
    }

    private static string Encode(params string[] words) => $"*{words.Length}\r\n" + string.Concat(words.Select(w => $"${w.Length}\r\n{w}\r\n"));

    private sealed class Client : IDisposable
    {
        private readonly Pipe _input = new(Options(Pipe));
        private readonly Pipe _output = new(Options(Pipe));
        private readonly Queue<byte[]> _unsent = new();
        private readonly MemoryExecutor _executor;
        private readonly bool _takesNothing;
        private readonly RespConnection _connection;
        private readonly Action _closeSession;
        private Task _sending = Task.CompletedTask;

        public Client(RespServer server, MemoryExecutor executor, bool takesNothing)
        {
            (_executor, _takesNothing) = (executor, takesNothing);
            var client = server.Open("client:1", "node:1");
            _connection = new RespConnection(server, new Duplex(_input.Reader, _output.Writer), server.PumpOf(client), client);
            _closeSession = () => server.Close(client);
            _connection.Start();
        }

        public bool IsClosed => _connection.Closed.IsCompleted;

        /// <summary>Number of bytes that the client has not read.</summary>
        public long Unsent => _unsent.Sum(b => (long)b.Length);

        public void Send(string text)
        {
            _unsent.Enqueue(Encoding.Latin1.GetBytes(text));
            SendOn();
        }

        public void TakeSome()
        {
            if (!_takesNothing)
                Take();
            SendOn();
            if (!IsClosed)
                return;
            // Like the owner of the socket.
            _output.Writer.Complete();
            _output.Reader.Complete();
        }

        public void Finish()
        {
            _unsent.Clear();
            if (!IsClosed)
                _input.Writer.Complete();
            for (var idle = 0; !IsClosed && idle < 100; idle++)
            {
                if (Take() || _executor.Waiting > 0)
                    idle = 0;
                _executor.Turn();
            }

            _closeSession();
        }

        public void Dispose() => _connection.Dispose();

        private void SendOn()
        {
            while (_sending.IsCompleted && !IsClosed && _unsent.TryDequeue(out var bytes))
                _sending = _input.Writer.WriteAsync(bytes).AsTask();
            if (IsClosed)
                _unsent.Clear();
        }

        private bool Take()
        {
            if (IsClosed || !_output.Reader.TryRead(out var result))
                return false;
            var any = !result.Buffer.IsEmpty;
            _output.Reader.AdvanceTo(result.Buffer.End);
            return any;
        }

        private static PipeOptions Options(long pause) =>
            new(readerScheduler: PipeScheduler.Inline, writerScheduler: PipeScheduler.Inline, pauseWriterThreshold: pause,
                resumeWriterThreshold: pause / 2, useSynchronizationContext: false);
    }

    private sealed record Duplex(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
