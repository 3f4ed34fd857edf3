using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Redis;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Sends the pipelines of <see cref="PipelineDraws"/> to redis-server 7.0 and to a real node, and compares replies, data, messages and
/// notifications. RAFTKV_CASES sets the number of seeds, and RAFTKV_SEED repeats one.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class PipelineComparisonTests : IDisposable
{
    private const int PipelinesOfSeed = 40;
    private const string Flags = "KA", LastMessage = "setrange";

    private static readonly string[] Databases = ["0", "1"];

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableTheory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Random_pipelines_have_the_replies_the_data_and_the_notifications_of_Redis(int partitions)
    {
        using var redis = await RedisProcess.StartAsync();
        using var host = CreateHost(groups: partitions);
        await host.StartAsync();
        try
        {
            var (node, port) = (host.Services.GetRequiredService<RaftKvNode>(), host.Services.GetRequiredService<RaftKvRedisPort>());
            await node.FirstReady.WaitAsync(Wait.Patience);
            await port.OpenAsync();
            foreach (var seed in CaseCount.Seeds(4))
            {
                var tenant = $"seed{seed}";
                await node.Tenants.CreateAsync(tenant, new() { Partitions = partitions });
                string[] login = ["AUTH", tenant, await node.Tenants.CreateTokenAsync(tenant)];
                Compare(seed, () => new Pair(seed, redis.Port, port.EndPoint!.Port, login));
                await node.Tenants.DropAsync(tenant);
            }
        }
        finally
        {
            await host.StopAsync();
        }
    }

    private static void Compare(ulong seed, Func<Pair> connect)
    {
        using Pair subscriber = connect(), plain = connect(), modern = connect();
        plain.Theirs.Send([["FLUSHALL"], ["CONFIG", "SET", "notify-keyspace-events", Flags]]);
        Array.ForEach([modern.Theirs, modern.Ours], static side => side.Send([["HELLO", "3"]]));
        subscriber.Compare([["SUBSCRIBE", PipelineDraws.Channel], .. Databases.Select(number => new[] { "PSUBSCRIBE", $"__keyspace@{number}__:*" })]);

        var random = new Random(unchecked((int)seed));
        var draws = new PipelineDraws(random);
        for (var i = 0; i < PipelinesOfSeed; i++)
            (random.Next(3) == 0 ? modern : plain).Compare(draws.Next());
        foreach (var number in Databases)
            plain.Compare([["SELECT", number], .. PipelineDraws.ReadAll()]);

        // Partitions have separate change feeds, so only the messages of one channel have an order. Each channel gets a known last message.
        var ends = PipelineDraws.Keys.SelectMany(static key => new string[][] { ["SET", key, "1"], ["SETRANGE", key, "0", "2"] });
        foreach (var number in Databases)
            plain.Compare([["SELECT", number], .. ends]);
        plain.Compare([["PUBLISH", PipelineDraws.Channel, LastMessage]]);
        var channels = (Databases.Length * PipelineDraws.Keys.Count) + 1;
        var (expected, actual) = (subscriber.Theirs.ReadMessages(channels), subscriber.Ours.ReadMessages(channels));
        foreach (var channel in expected.Keys.Union(actual.Keys))
        {
            var (theirs, ours) = (expected.GetValueOrDefault(channel), actual.GetValueOrDefault(channel));
            Assert.True(theirs == ours, $"RAFTKV_SEED={seed}: the messages of {channel} differ\nRedis: {theirs}\nRaftKv:{ours}");
        }
    }

    private IHost CreateHost(int groups)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(options =>
        {
            SmallNode.Configure(options, _directory, FreePorts.Take());
            options.Groups = groups;
        });
        builder.Services.AddRaftKvRedisPort(static options => (options.Address, options.NotifyKeyspaceEvents) = ("127.0.0.1:0", Flags));
        return builder.Build();
    }

    /// <summary>A connection to each of the servers.</summary>
    private sealed class Pair : IDisposable
    {
        private readonly ulong _seed;

        public Pair(ulong seed, int theirPort, int ourPort, string[] login)
        {
            (_seed, Theirs, Ours) = (seed, new(theirPort), new(ourPort));
            Assert.Equal(["+OK\r\n"], Ours.Send([login]));
        }

        public Connection Theirs { get; }

        public Connection Ours { get; }

        public void Compare(List<string[]> pipeline)
        {
            var (expected, actual) = (Theirs.Send(pipeline), Ours.Send(pipeline));
            var same = expected.AsSpan().CommonPrefixLength(actual);
            if (same == pipeline.Count)
                return;
            var commands = string.Join('\n', pipeline.Take(same + 1).Select(static command => Show(string.Join(' ', command))));
            Assert.Fail($"RAFTKV_SEED={_seed}: the last reply differs\nRedis:  {Show(expected[same])}\nRaftKv: {Show(actual[same])}\n{commands}");
        }

        public void Dispose()
        {
            Theirs.Dispose();
            Ours.Dispose();
        }

        private static string Show(string text) => TranscriptTests.Escape(text[..Math.Min(text.Length, 300)]);
    }

    private sealed class Connection : IDisposable
    {
        private readonly TcpClient _client;
        private readonly BufferedStream _replies;

        public Connection(int port)
        {
            _client = new TcpClient("127.0.0.1", port) { NoDelay = true, ReceiveTimeout = (int)Wait.Patience.TotalMilliseconds };
            _replies = new BufferedStream(_client.GetStream());
        }

        /// <summary>Sends all commands at once, and returns their replies.</summary>
        public string[] Send(List<string[]> pipeline)
        {
            _client.GetStream().Write(Encoding.Latin1.GetBytes(string.Concat(pipeline.Select(RespFixture.Client.Encode))));
            return [.. pipeline.Select(_ => Read())];
        }

        /// <summary>Returns the messages of each channel, when so many channels have ended with the <see cref="LastMessage"/>.</summary>
        public Dictionary<string, string> ReadMessages(int channels)
        {
            var messages = new Dictionary<string, string>();
            while (channels > 0)
            {
                var lines = Read().Split("\r\n");
                var (channel, message) = (lines[^4], lines[^2]);
                messages[channel] = $"{messages.GetValueOrDefault(channel)} {(message.Length > 20 ? message.Length : message)}";
                channels -= message == LastMessage ? 1 : 0;
            }

            return messages;
        }

        public void Dispose()
        {
            _replies.Dispose();
            _client.Dispose();
        }

        private string Read()
        {
            var reply = new StringBuilder();
            TranscriptRecorder.ReadReply(_replies, reply);
            return reply.ToString();
        }
    }
}
