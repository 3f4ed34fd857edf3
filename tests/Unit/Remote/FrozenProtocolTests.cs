using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.DataDriven;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>
/// Version 1 of the protocol for clients has the frames, numbers and JSON fields of release 0.4. The recording never changes, except for the name
/// of a renamed type or member. <c>FrozenLevelTests</c> covers the commands and results inside the frames.
/// </summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FrozenProtocolTests
{
    private static readonly string Recording = Path.Combine(DataDrivenFile.FindInRepository("tests/Unit/Remote/testdata"), "protocol-1.txt");

    private static readonly Type[] NumberTypes =
    [
        typeof(ClientFrame), typeof(RequestType), typeof(OperationStatus), typeof(GroupReach), typeof(ClientHello), typeof(RequestFrame),
        typeof(AnswerFrame), typeof(DirectoryCall), typeof(PortRefusal), typeof(OwnedSession),
    ];

    private static readonly Type[] JsonTypes =
        [typeof(DirectoryCall), typeof(DirectoryReply), typeof(TenantSettings), typeof(TenantDescription), typeof(PartitionMoveDescription)];

    [Fact]
    public void Frames_numbers_and_fields_are_those_of_the_release() => Assert.Empty(File.ReadLines(Recording).Except(Describe()));

    [Fact]
    public void Recorded_frames_are_read_without_loss()
    {
        AssertCopied("hello", bytes => Capture(ClientHello.Read(bytes).SendTo));
        foreach (var name in new[] { "request with dates", "request that follows up" })
            AssertCopied(name, bytes => Capture(channel => RequestFrame.Read(bytes).SendTo(channel)));
        foreach (var name in new[] { "answer with a result", "answer with a reason" })
            AssertCopied(name, bytes => Capture(channel => AnswerFrame.Read(bytes).SendTo(channel)));
        AssertCopied("vote", bytes => RawClient.Encode(Assert.Single(AnnouncedVote.ReadAll(new ByteReader(bytes))).WriteTo));
        AssertCopied("report", bytes => RawClient.Encode(Assert.Single(ReadReports(bytes)).WriteTo));
    }

    [Fact]
    public async Task A_frame_begins_with_its_length_and_its_type()
    {
        using var stream = new WrittenStream();
        var channel = new StreamChannel(stream);
        channel.Start(new FirstFrame());
        channel.Send(ClientFrame.Request, [0xa1], [0xa2, 0xa3]);
        Assert.Equal("03000000" + "06" + "a1a2a3", Convert.ToHexStringLower(await stream.Written.Task.WithPatience()));
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_welcome_has_the_version_the_cluster_the_limits_and_a_status()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.MaxKeyBytes, o.MaxValueBytes) = (0x102, 0x30405));
        var tenants = cluster.CreateClient(o => o.RequestTimeout = Wait.Patience).Tenants;
        await tenants.CreateAsync("shop");
        var dialler = new TestDialler(cluster.Nodes);
        var channel = await dialler.ConnectAsync((await dialler.ResolveAsync(default))[0], default);
        var first = new FirstFrame();
        channel.Start(first);
        new ClientHello("worker", "shop", await tenants.CreateTokenAsync("shop")).SendTo(channel);
        var (type, payload) = await first.Frame.WithPatience();
        channel.Close();
        Assert.Equal(ClientFrame.Welcome, type);
        Assert.Matches("^01000000" + ".{16}" + "02010000" + "05040300", Convert.ToHexStringLower(payload));
        Assert.Contains(ReadReports(payload[20..]), report => report is { Group: 0, Reach: GroupReach.Leads });
    }

    private static IEnumerable<string> Describe() =>
    [
        .. Samples().Select(sample => $"{sample.Name}: {Convert.ToHexStringLower(sample.Bytes)}"),
        .. NumberTypes.SelectMany(t => t.GetFields().Where(f => f.IsLiteral).Select(f => $"{t.Name}.{f.Name} = {f.GetRawConstantValue()};")),
        .. JsonTypes.SelectMany(t => DirectoryJson.Default.GetTypeInfo(t)!.Properties.Where(p => p.Get is not null)
            .Select(p => $"{t.Name} has {p.Name}: {NameOf(p.PropertyType)}")),
        $"session for writes: {OwnedSession.NumberOf(OwnedSession.ForWrites(1), 2):x}",
        $"session for votes: {OwnedSession.NumberOf(OwnedSession.ForVotes(1), 2):x}",
    ];

    private static (string Name, byte[] Bytes)[] Samples() =>
    [
        ("hello", Capture(new ClientHello("worker", "shop", new string('t', 130)).SendTo)),
        ("request with dates", Capture(channel => new RequestFrame
        {
            Id = 0x102, Type = RequestType.Transaction, HasDates = true, TimeoutMilliseconds = 0x304, Group = 0x506, Tenant = "shop"u8,
            Command = "bytes in the place of an envelope and its command"u8,
        }.SendTo(channel))),
        ("request that follows up",
            Capture(channel => new RequestFrame { Id = 1, Type = RequestType.Directory, IsFollowUp = true, Command = "{}"u8 }.SendTo(channel))),
        ("answer with a result", Capture(channel => new AnswerFrame
        {
            Id = 0x102, Status = OperationStatus.Completed, Time = new(0x304, -5), Groups = [6, 7], Body = "bytes in the place of a result"u8,
        }.SendTo(channel))),
        ("answer with a reason", Capture(channel => new AnswerFrame { Id = 1, Status = OperationStatus.Deferred, Body = "busy"u8 }.SendTo(channel))),
        ("vote", RawClient.Encode(new AnnouncedVote(new(0x102, 0x304, 0x506), [7, 8]).WriteTo)),
        ("report", RawClient.Encode(new GroupReport(0x102, GroupReach.Leads, 0x304, new(0x506, -7)).WriteTo)),
    ];

    private static string NameOf(Type type) =>
        type.GenericTypeArguments is [var inner] ? NameOf(inner) + (type.IsValueType ? "?" : "[]") : type.Name;

    private static void AssertCopied(string name, Func<byte[], byte[]> copy)
    {
        var recorded = File.ReadLines(Recording).Select(line => line.Split(": ")).Single(parts => parts[0] == name)[1];
        Assert.Equal(recorded, Convert.ToHexStringLower(copy(Convert.FromHexString(recorded))));
    }

    private static List<GroupReport> ReadReports(byte[] bytes)
    {
        var reports = new List<GroupReport>();
        for (var reader = new ByteReader(bytes); !reader.AtEnd;)
            reports.Add(GroupReport.Read(ref reader));
        return reports;
    }

    private static byte[] Capture(Action<IFrameChannel> send)
    {
        var channel = new CapturingChannel();
        send(channel);
        return channel.Payload;
    }

    private sealed class CapturingChannel : IFrameChannel
    {
        public byte[] Payload { get; private set; } = [];

        public void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default) => Payload = [.. head, .. body];

        public void Start(IFrameReceiver receiver) => throw new NotSupportedException();

        public void Close() => throw new NotSupportedException();
    }

    private sealed class FirstFrame : IFrameReceiver
    {
        private readonly TaskCompletionSource<(ClientFrame, byte[])> _frame = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task<(ClientFrame Type, byte[] Payload)> Frame => _frame.Task;

        public bool TryAdmit(int length) => true;

        public void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload) => _frame.TrySetResult((type, payload.ToArray()));

        public void OnClosed(Exception? failure) => _frame.TrySetCanceled();

        public void OnHeard()
        {
        }

        public void OnUnsentChanged(int bytes)
        {
        }
    }

    /// <summary>Keeps its first write, and then ends.</summary>
    private sealed class WrittenStream : MemoryStream
    {
        public TaskCompletionSource<byte[]> Written { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            Written.SetResult(buffer.ToArray());
            return default;
        }

        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            await Written.Task;
            return 0;
        }
    }
}
