using System.Text;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The change history on its way from a stopped replica through the file to a started one.</summary>
public sealed class HistoryFileTests : IDisposable
{
    private const string Home = "/data", FilePath = $"{Home}/{HistoryFile.Name}";
    private const int Last = 10;

    private readonly SimulatedFileSystem _disk = new(Home);
    private readonly InterposedFileSystem _files;
    private readonly CommandDriver _stopped = new(), _started = new();
    private KeyRing? _keys;
    private int _valueBytes = 10;

    public HistoryFileTests() => _files = new(_disk);

    public void Dispose()
    {
        _stopped.Dispose();
        _started.Dispose();
    }

    [Theory]
    [InlineData(Last, 10, false)]
    [InlineData(Last, 60_000, true)]
    [InlineData(Last - 1, 60_000, false)]
    [InlineData(3, 10, true)]
    public async Task The_history_continues_when_the_replay_has_reached_its_end(int checkpoint, int valueBytes, bool isEncrypted)
    {
        (_valueBytes, _keys) = (valueBytes, isEncrypted ? TestKeys.Ring : null);
        await SaveAsync();
        Assert.Equal(isEncrypted, _disk.ReadAll(FilePath).AsSpan().IndexOf("vvvvvvvvvv"u8) < 0);
        Assert.Null(Start(checkpoint));
        Assert.False(_disk.FileExists(FilePath));
        ApplyUntil(_started, Last + 2);
        Assert.Equal(Keys(2, Last + 2), Watch(1));
    }

    [Fact]
    public async Task A_history_can_end_with_an_entry_without_a_command()
    {
        ApplyUntil(_stopped, Last);
        _stopped.Machine.ApplyEmpty(new AppliedPosition(Last + 1, 1, 0), 0);
        await SaveAsync();
        Assert.Null(Start(Last));
        _started.Machine.ApplyEmpty(new AppliedPosition(Last + 1, 1, 0), 0);
        Assert.Equal(Keys(2, Last), Watch(1));
    }

    [Fact]
    public async Task A_stop_before_the_replay_keeps_the_history_for_the_next_start()
    {
        await SaveAsync();
        Assert.Null(Start(5));
        Assert.Null(await Open().TryWriteAsync([new(1, _started.Machine.DetachHistory())], Wait.Patience));
        Assert.Null(Start(5));
        ApplyUntil(_started, Last);
        Assert.Equal(Keys(2, Last), Watch(1));
    }

    [Fact]
    public async Task A_history_behind_the_state_is_dropped()
    {
        await SaveAsync();
        Assert.Null(Start(Last + 1));
        Assert.Null(Watch(Last));
        Assert.False(_started.Machine.History.HasSaved);
    }

    [Theory]
    [InlineData(5)]
    [InlineData(Last)]
    public async Task A_history_of_other_entries_with_the_same_indexes_and_terms_is_dropped(int checkpoint)
    {
        await SaveAsync();
        _valueBytes++;
        Assert.Null(Start(checkpoint));
        ApplyUntil(_started, Last + 1);
        Assert.Null(Watch(1));
        Assert.Equal(Keys(checkpoint + 1, Last + 1), Watch(checkpoint));
    }

    [Fact]
    public async Task A_snapshot_drops_a_waiting_history()
    {
        await SaveAsync();
        Assert.Null(Start(5));
        _started.Machine.Save();
        _started.Machine.ReplaceState(static () => { });
        ApplyUntil(_started, Last);
        Assert.Null(Watch(1));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_file_with_any_changed_byte_or_any_shorter_length_is_deleted_without_an_effect(bool isEncrypted)
    {
        _keys = isEncrypted ? TestKeys.Ring : null;
        await SaveAsync();
        var sound = _disk.ReadAll(FilePath);
        for (var i = 0; i < sound.Length; i++)
        {
            foreach (var damaged in new byte[][] { sound[..i], [.. sound[..i], (byte)(sound[i] ^ 1), .. sound[(i + 1)..]] })
            {
                AtomicFile.Replace(_disk, FilePath, damaged);
                Assert.NotNull(Start(Last));
                Assert.Null(Watch(1));
                Assert.False(_disk.FileExists(FilePath));
            }
        }
    }

    [Theory]
    [InlineData(false, false, 8)]
    [InlineData(true, true, 8)]
    [InlineData(true, false, 7)]
    [InlineData(false, true, 7)]
    public async Task The_file_of_another_directory_is_refused(bool wasEncrypted, bool isEncrypted, ulong owner)
    {
        _keys = wasEncrypted ? TestKeys.Ring : null;
        await SaveAsync();
        _keys = isEncrypted ? TestKeys.Ring : null;
        Assert.NotNull(Start(Last, owner));
        Assert.Null(Watch(1));
    }

    [Fact]
    public async Task A_group_that_is_cut_off_returns_its_memory_and_an_earlier_one_keeps_its_history()
    {
        _valueBytes = 20_000;
        using var second = new CommandDriver(2);
        using var gone = new CommandDriver(3);
        CommandDriver[] groups = [gone, _stopped, second];
        foreach (var group in groups)
            ApplyUntil(group, Last);
        var histories = groups.Select(group => KeyValuePair.Create(group.State.Group, group.Machine.DetachHistory())).ToList();
        Assert.Null(await Open().TryWriteAsync(histories, Wait.Patience));
        AtomicFile.Replace(_disk, FilePath, _disk.ReadAll(FilePath).AsSpan(..^1));
        var budget = new HistoryBudget(1 << 20);
        second.Machine.Save();
        using var machine = new StateMachine(second.State, budget);
        ApplyUntil(_started, Last);
        _started.Restart();
        Assert.NotNull(Open().TryReadAndDelete(group => group == 1 ? _started.Machine : group == 2 ? machine : null));
        Assert.Equal(Keys(2, Last), Watch(1));
        Assert.Equal(0, budget.Used);
    }

    [Theory]
    [InlineData(100_000, 6)]
    [InlineData(1_000, Last)]
    public async Task A_smaller_budget_keeps_the_newest_changes(long bytes, ulong since)
    {
        _valueBytes = 20_000;
        await SaveAsync();
        var budget = new HistoryBudget(bytes);
        _stopped.Machine.Save();
        using var machine = new StateMachine(_stopped.State, budget);
        Assert.Null(Open().TryReadAndDelete(_ => machine));
        Assert.InRange(budget.Used, 0, bytes);
        Assert.Equal(since, machine.History.SinceOf(machine.KnownPartitions.Single()));
    }

    [Fact]
    public async Task The_larger_budget_of_a_watched_shard_lasts_for_one_more_run()
    {
        _stopped.Query(into => WatchCommand.Encode(into, 0, 0, false, []));
        await SaveAsync();
        _stopped.Machine.Save();
        foreach (var wasWatched in new[] { true, false })
        {
            var budget = new HistoryBudget(1 << 20);
            using var machine = new StateMachine(_stopped.State, budget);
            Assert.Null(Open().TryReadAndDelete(_ => machine));
            Assert.Equal(wasWatched, budget.WasWatched);
            Assert.Null(await Open().TryWriteAsync([new(1, machine.DetachHistory())], Wait.Patience));
        }
    }

    [Fact]
    public async Task A_watch_of_the_group_continues_too()
    {
        await SaveAsync();
        Assert.Null(Start(Last));
        Assert.Equal([1, 0], new ulong[] { 4, 5 }.Select(from =>
            WatchGroupCommand.ReadResult(new CommandResult(_started.Query(into => WatchGroupCommand.Encode(into, from, "k5"u8))), out _).Count));
    }

    [Fact]
    public void Many_restarts_merge_the_oldest_skipped_revisions()
    {
        var history = new PartitionHistory(new HistoryBudget(0), 0);
        for (var restart = 1UL; restart <= 100; restart++)
            history.Skip(restart * 10, (restart * 10) + 5);
        Assert.All(Enumerable.Range(1, 100), restart => Assert.True(history.WasSkipped((ulong)restart * 10)));
        Assert.Equal(Enumerable.Range(85, 16), Enumerable.Range(1, 100).Where(restart => !history.WasSkipped(((ulong)restart * 10) + 5)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_full_disk_leaves_no_file(bool isKnownBefore)
    {
        _valueBytes = 20_000;
        ApplyUntil(_stopped, Last);
        var writes = 0;
        if (isKnownBefore)
            _files.MaxFreeBytes = 300_000;
        else
            _files.BeforeWrite = _ => writes += writes < 2 ? 1 : throw new DiskFullException("no space");
        Assert.NotNull(await Open().TryWriteAsync([new(1, _stopped.Machine.DetachHistory())], Wait.Patience));
        Assert.Empty(_disk.List(Home));
    }

    [Fact]
    public async Task A_disk_that_hangs_does_not_hold_the_stop()
    {
        ApplyUntil(_stopped, Last);
        var answer = new TaskCompletionSource();
        _files.BeforeWrite = _ => answer.Task.Wait();
        var reason = await Open().TryWriteAsync([new(1, _stopped.Machine.DetachHistory())], TimeSpan.FromMilliseconds(1)).WithPatience();
        Assert.Equal("the disk has not taken it within 1 ms", reason);
        answer.SetResult();
    }

    private static List<string> Keys(int first, int last) => [.. Enumerable.Range(first, last - first + 1).Select(i => $"{i} k{i}")];

    private HistoryFile Open(ulong owner = 7) => new(_files, Home, _keys, owner);

    private async Task SaveAsync()
    {
        ApplyUntil(_stopped, Last);
        Assert.Null(await Open().TryWriteAsync([new(1, _stopped.Machine.DetachHistory())], Wait.Patience));
    }

    /// <summary>Starts a replica whose checkpoint has an index. Returns the problem with the file.</summary>
    private string? Start(int checkpoint, ulong owner = 7)
    {
        ApplyUntil(_started, checkpoint);
        _started.Restart();
        return Open(owner).TryReadAndDelete(_ => _started.Machine);
    }

    /// <summary>The first entry begins the state hash. Each further one writes a key with its index.</summary>
    private void ApplyUntil(CommandDriver group, int index)
    {
        if (group.Index == 0)
            group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        var value = Encoding.UTF8.GetBytes(new string('v', _valueBytes));
        while (group.Index < (ulong)index)
            group.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes($"k{group.Index + 1}"), value));
    }

    /// <summary>Returns revision and key of each change after a revision; null if the history does not reach back to it.</summary>
    private List<string>? Watch(int from)
    {
        var result = new CommandResult(_started.Query(into => WatchCommand.Encode(into, (ulong)from, 1 << 20, false, [])));
        if (result.Status == ResultStatus.Compacted)
            return null;
        var changes = new List<string>();
        for (var entries = WatchCommand.ReadResult(result, out _); entries.MoveNext();)
        {
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
            {
                Assert.Equal(new string('v', _valueBytes), Encoding.UTF8.GetString(keys.Value));
                changes.Add($"{entries.Revision} {Encoding.UTF8.GetString(keys.Key)}");
            }
        }

        return changes;
    }
}
