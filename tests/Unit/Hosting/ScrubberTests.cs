using System.Threading.Channels;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A scrubber that reads 1,000 bytes a second from three stores. Each pause of a second or more waits for the test.</summary>
public sealed class ScrubberTests
{
    private const double Retry = 1, ShortPause = 5, LongPause = 600;

    private readonly FakeNode _node = new();
    private readonly PausingClock _clock = new();
    private readonly LineLogger _log = new();

    [Fact]
    public async Task Each_pass_reads_all_parts_of_the_log_and_of_each_store_at_the_rate()
    {
        _node.Log = [new(125, null), new(250, null)];
        _node.Parts = [[new(375, null)], [new(500, null), new(625, null)], [new(750, null)]];
        await using var scrubber = Start();
        foreach (var end in new[] { 1002, 1031 })
        {
            Assert.Equal(26.25, await _clock.RunAsync());
            Assert.Equal([125, 250, 375, 500, 625, 750], _clock.ShortDelays);
            Assert.Equal((2625, end, 0, 0), (scrubber.Bytes, scrubber.CompletedAt, scrubber.DamagedLog, scrubber.DamagedStores));
            _clock.ShortDelays.Clear();
        }

        Assert.Empty(_node.Calls);
        AssertLogged();
    }

    [Theory]
    [InlineData(0, ShortPause)]
    [InlineData(119, 595)]
    [InlineData(121, LongPause)]
    public async Task The_pause_is_ten_times_the_pass_within_limits(int parts, double seconds)
    {
        _node.Log = [.. Enumerable.Repeat(new RereadPart(500, null), parts)];
        await using var scrubber = Start();
        Assert.Equal(seconds, await _clock.RunAsync());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Damage_in_any_store_ends_the_node_after_a_transfer_of_its_leaderships(int store)
    {
        _node.Parts[store] = [new(1, null), new(1, "first"), new(1, "second"), new(1, null)];
        await using var scrubber = Start();
        await _clock.RunAsync();
        Assert.Equal(["transfer", "fail"], _node.Calls);
        Assert.StartsWith("first; ", Assert.IsType<StoreDamagedException>(_node.Failure).Message, StringComparison.Ordinal);
        Assert.Equal((0, 2), (scrubber.DamagedLog, scrubber.DamagedStores));
        AssertLogged("first. The node stops");
    }

    [Fact]
    public async Task Damage_to_only_copies_is_added_up_and_stays_visible_until_a_whole_pass_finds_none()
    {
        _node.OnlyCopies = [0, 4, 5];
        _node.Parts = [[new(1, "a")], [new(1, "b"), new(1, "c")], []];
        await using var scrubber = Start();
        Assert.Equal((LongPause, 3), (await _clock.RunAsync(), scrubber.DamagedStores));
        AssertLogged("a, and no other node has group 0", "b, and no other node has group 4");

        _node.Parts = [[], [new(2000, null)], []];
        Assert.Equal((2, 3), (await _clock.RunAsync(), scrubber.DamagedStores));
        Assert.Equal((20, 0), (await _clock.RunAsync(), scrubber.DamagedStores));
        Assert.Empty(_node.Calls);
    }

    /// <summary>This node is node 1. Nodes 1 to 4 are connected, and two other groups can do without this node.</summary>
    [Theory]
    [InlineData("123", "", 2, true)]
    [InlineData("123", "", 1, true)]
    [InlineData("123", "", 0, false)]
    [InlineData("125", "", 2, false)]
    [InlineData("12", "", 2, false)]
    [InlineData("12345", "", 2, true)]
    [InlineData("12356", "", 2, false)]
    [InlineData("234", "125", 2, false)]
    [InlineData("125", "234", 2, false)]
    public async Task The_node_ends_only_when_each_group_has_a_leader_and_a_quorum_without_it(string voters, string outgoing, int leader, bool ends)
    {
        _node.Parts[1] = [new(1, "a")];
        _node.Groups = [Group("123"), Group(voters, outgoing) with { Leader = (ulong)leader }, Group("134")];
        await using var scrubber = Start();
        for (var i = 0; i < 3 && !ends; i++)
        {
            Assert.Equal((Retry, 1), (await _clock.RunAsync(), scrubber.DamagedStores));
            Assert.Empty(_node.Calls);
        }

        if (!ends)
            _node.Groups = [Group("123"), Group("156") with { IsGivenUp = true }, Group("567") with { HasReplica = false }];
        await _clock.RunAsync();
        Assert.Equal(["transfer", "fail"], _node.Calls);
    }

    [Fact]
    public async Task Each_restored_part_is_reported_once_and_is_no_damage()
    {
        _node.Log = [new(1, "a") { IsRestored = true }, new(1, null) { IsRestored = true }];
        _node.Parts[2] = [new(1, "b") { IsRestored = true }, new(1, "c") { IsRestored = true }];
        await using var scrubber = Start();
        Assert.Equal((ShortPause, ShortPause), (await _clock.RunAsync(), await _clock.RunAsync()));
        AssertLogged("a on the disk", "b on the disk", "c on the disk");
        Assert.Empty(_node.Calls);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_checkpoint_repairs_a_log_whose_damaged_entries_are_not_needed(int parts)
    {
        _node.Log = [.. Enumerable.Range(0, parts).Select(i => new RereadPart(0, $"frame {i}"))];
        _node.LogAfterCheckpoint = [];
        await using var scrubber = Start();
        Assert.Equal((ShortPause, 0, 1000), (await _clock.RunAsync(), scrubber.DamagedLog, scrubber.CompletedAt));
        Assert.Equal(["checkpoint"], _node.Calls);
        AssertLogged("frame 0 on the disk");
    }

    [Theory]
    [InlineData(null, "b, and the node still needs it")]
    [InlineData(5u, "b, and no other node has group 5")]
    public async Task Damage_that_stays_in_the_log_for_ten_seconds_is_reported_and_the_node_runs_on(uint? onlyCopy, string line)
    {
        _node.Log = [new(0, "a"), new(0, "b"), new(0, "c")];
        (_node.LogAfterCheckpoint, _node.OnlyCopies[2], _node.Parts[1]) = (_node.Log[1..], onlyCopy, [new(7, null)]);
        await using var scrubber = Start();
        Assert.Equal((LongPause, 2, 1010, 7), (await _clock.RunAsync(), scrubber.DamagedLog, scrubber.CompletedAt, scrubber.Bytes));
        _node.Log = [];
        Assert.Equal((ShortPause, 0), (await _clock.RunAsync(), scrubber.DamagedLog));
        Assert.Equal(["checkpoint"], _node.Calls);
        AssertLogged(line);
    }

    [Theory]
    [InlineData(typeof(IOException))]
    [InlineData(typeof(OutOfMemoryException))]
    public async Task A_failed_pass_is_not_complete_and_the_next_one_follows(Type failure)
    {
        _node.ReadFailure = (Exception?)Activator.CreateInstance(failure);
        await using var scrubber = Start();
        Assert.Equal((LongPause, 0), (await _clock.RunAsync(), scrubber.CompletedAt));
        _node.ReadFailure = null;
        Assert.Equal((ShortPause, 1600), (await _clock.RunAsync(), scrubber.CompletedAt));
        AssertLogged("could not be checked");
        Assert.Empty(_node.Calls);
    }

    [Fact]
    public async Task A_store_with_any_damaged_manifest_gets_a_checkpoint_in_each_pass()
    {
        string[] sound = ["0/manifest-1", "1/manifest-1", "2/manifest-2"], damaged = ["0/log.0", "1/manifest-2", "2/manifest-1"];
        var content = new byte[20];
        foreach (var name in sound.Concat(damaged))
            AtomicFile.Replace(_node.Disk, $"/node/{name}", [.. content, .. BitConverter.GetBytes(Crc32C.Compute(content))]);
        Array.ForEach(damaged, name => _node.Disk.FlipBit($"/node/{name}", 9));
        await using var scrubber = Start();
        await _clock.RunAsync();
        await _clock.RunAsync();
        Assert.Equal(["checkpoint 1", "checkpoint 2", "checkpoint 1", "checkpoint 2"], _node.Calls);
        AssertLogged("manifest-2 is damaged", "manifest-1 is damaged");
    }

    [Fact]
    public async Task All_small_files_are_repaired_when_the_disk_has_room_and_a_failed_sync_ends_the_node()
    {
        var paths = Enumerable.Range(0, 20).Select(i => $"/node/file-{i}").ToList();
        paths.ForEach(path => AtomicFile.Replace(_node.Files, path, new byte[20]));
        paths[10..].ForEach(path => _node.Disk.FlipBit(path, 9));
        _node.Disk.Capacity = _node.Disk.Used;
        await using var scrubber = Start();
        Assert.Equal(ShortPause, await _clock.RunAsync());
        AssertLogged("could not be checked");

        _node.Disk.Capacity = long.MaxValue;
        await _clock.RunAsync();
        Assert.All(paths, path => Assert.Equal(new byte[20], _node.Disk.ReadAll(path)));
        Assert.Equal(11, _log.Lines.Count);
        Assert.Empty(_node.Calls);

        _node.Disk.FlipBit(paths[0], 9);
        _node.Disk.FailSync(1);
        await _clock.RunAsync();
        Assert.IsType<IOException>(_node.Failure);
    }

    [Theory]
    [InlineData(7, "a, and no other node has group 4", 0)]
    [InlineData(5, "a. The node stops", 2)]
    public async Task Without_a_rate_the_first_damaged_read_still_decides_by_the_store_of_its_group(uint group, string line, int calls)
    {
        (_node.OnlyCopies[1], _node.Log) = (4, [new(1, null)]);
        var scrubber = Start(bytesPerSecond: 0);
        scrubber.OnDamagedRead(group, "a");
        scrubber.OnDamagedRead(group, "b");
        await scrubber.DisposeAsync();
        Assert.Equal((0, 1, calls), (scrubber.Bytes, scrubber.DamagedStores, _node.Calls.Count));
        AssertLogged(line);
    }

    private static ScrubbedGroup Group(string voters, string outgoing = "") =>
        new(HasReplica: true, IsGivenUp: false, Leader: 2, new Configuration { Voters = Replicas(voters), Outgoing = Replicas(outgoing) });

    private static ulong[] Replicas(string nodes) => [.. nodes.Select(digit => ReplicaId.Of((ulong)(digit - '0'), term: 3, ordinal: 1))];

    private Scrubber Start(long bytesPerSecond = 1000)
    {
        var scrubber = new Scrubber(_node, _clock, bytesPerSecond, _log);
        scrubber.Start();
        return scrubber;
    }

    private void AssertLogged(params string[] parts)
    {
        Assert.Equal(parts.Length, _log.Lines.Count);
        Assert.All(_log.Lines, (line, i) => Assert.Contains(parts[i], line, StringComparison.Ordinal));
    }

    private sealed class PausingClock : ClientClock
    {
        private readonly Channel<(double, TaskCompletionSource)> _pauses = Channel.CreateUnbounded<(double, TaskCompletionSource)>();
        private DateTimeOffset _now = DateTimeOffset.FromUnixTimeSeconds(1000);
        private TaskCompletionSource? _pause;

        public List<double> ShortDelays { get; } = [];

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => _now.Ticks;

        public override DateTimeOffset GetUtcNow() => _now;

        /// <summary>Lets the scrubber run until its next pause, and returns the seconds of that pause.</summary>
        public async Task<double> RunAsync()
        {
            _pause?.SetResult();
            (var seconds, _pause) = await _pauses.Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(2));
            return seconds;
        }

        public override Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
        {
            _now += time;
            // The limit turns an endless loop into a failure.
            if (time.TotalSeconds < 1 && ShortDelays.Count < 1000)
            {
                ShortDelays.Add(time.TotalMilliseconds);
                return Task.CompletedTask;
            }

            var pause = new TaskCompletionSource();
            _pauses.Writer.TryWrite((time.TotalSeconds, pause));
            return pause.Task.WaitAsync(cancellationToken);
        }
    }

    private sealed class FakeNode : IScrubbedNode
    {
        public FakeNode()
        {
            Files = new(Disk);
            for (var i = 0; i < Stores; i++)
                Disk.CreateDirectory(StorePath(i));
        }

        public SimulatedFileSystem Disk { get; } = new("/node");

        public RepairingFileSystem Files { get; }

        public RereadPart[] Log { get; set; } = [];

        public RereadPart[]? LogAfterCheckpoint { get; set; }

        public RereadPart[][] Parts { get; set; } = [[], [], []];

        public uint?[] OnlyCopies { get; set; } = [null, null, null];

        public Exception? ReadFailure { get; set; }

        public Exception? Failure { get; private set; }

        public List<string> Calls { get; } = [];

        public IEnumerable<ScrubbedGroup> Groups { get; set; } = [Group("123")];

        public ulong Number => 1;

        public int Stores => Parts.Length;

        public bool IsLogDamaged => Log.Any(part => part.Damage is not null);

        public string StorePath(int store) => $"/node/{store}";

        public bool IsConnected(ulong node) => node <= 4;

        public IEnumerable<RereadPart> RereadLog() => Log;

        public IEnumerable<RereadPart> RereadStore(int store) => ReadFailure is null ? Parts[store] : throw ReadFailure;

        public uint? FindGroupWithoutOtherReplica() => OnlyCopies.Min();

        public uint? FindGroupWithoutOtherReplica(int store) => OnlyCopies[store];

        public void RequestCheckpoint(int store) => Calls.Add($"checkpoint {store}");

        public Task CheckpointAsync()
        {
            Calls.Add("checkpoint");
            Log = LogAfterCheckpoint ?? Log;
            return Task.CompletedTask;
        }

        public Task TransferLeadershipsAsync(TimeSpan atMost, CancellationToken cancellationToken)
        {
            Calls.Add("transfer");
            return Task.CompletedTask;
        }

        public void Fail(Exception reason)
        {
            Calls.Add("fail");
            Failure = reason;
        }
    }
}
