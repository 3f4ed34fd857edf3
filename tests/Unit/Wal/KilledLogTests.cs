using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>
/// A killed process leaves bytes in the page cache, where the next process reads them although they may not be on
/// disk. All that the next process recovers must survive a later power cut.
/// </summary>
public class KilledLogTests : WalFixture
{
    [Fact]
    public void An_unsynced_batch_is_durable_after_its_recovery()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        Files.FailSync(1);
        Assert.Throws<WalFailedException>(() => log.Write(Entries(1, 3, 4, size: 1400)));
        // The next process may acknowledge the entries without writing anything.
        Assert.Equal(4UL, Open().Recovery.Groups[1].LastIndex);
        AfterEachPowerCut(recovered => Assert.Equal(4UL, recovered.Recovery.Groups[1].LastIndex));
    }

    /// <summary>
    /// If the sync of the zeros over a torn frame fails, the zeros are in the page cache only. The next process must
    /// write them again.
    /// </summary>
    [Fact]
    public void A_torn_frame_stays_zeroed_if_the_sync_of_the_zeros_fails()
    {
        const int FirstFrameEnd = WalSegmentHeader.Size + 512;
        for (var failing = 1; failing <= 8; failing++)
        {
            for (var seed = 1UL; seed <= 4; seed++)
            {
                Files = new("/node");
                Open().Write(Entries(1, 1, 2));
                using (var segment = Files.Open(SegmentPath(1), Engine.Io.OpenMode.Existing))
                {
                    segment.Write(FirstFrameEnd + 512, Payload(1, 1, 1, 1500));
                    segment.SyncData();
                }

                Files.FailSync(failing);
                if (Record.Exception(() => Open()) is not { } failure)
                    continue;
                Assert.IsType<IOException>(failure);
                Files = Files.Kill(seed);
                Open().Write(Entries(1, 3, 3));
                AfterEachPowerCut(recovered => Assert.Equal(3UL, recovered.Recovery.Groups[1].LastIndex));
            }
        }
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_segment_with_an_unsynced_name_is_durable_after_the_next_write()
    {
        var operations = Files.Operations;
        Fill(Open(), 1, 12);
        operations = Files.Operations - operations;
        Assert.InRange(operations, 30, 300);
        for (var killedAt = 1; killedAt <= operations; killedAt++)
        {
            Files = new("/node");
            Files.FailAtOperation(killedAt, (kind, path) => new IOException($"killed at a {kind} of {path}"));
            try
            {
                Fill(Open(), 1, 12);
            }
            catch (Exception e) when (e is WalFailedException or IOException)
            {
                // The first process ends here.
            }

            var log = Open();
            var last = log.Recovery.Groups.TryGetValue(1, out var group) ? group.LastIndex : 0;
            // Before any segment is prepared: that syncs the directory and would hide a missing name.
            log.Write(Entries(1, last + 1, last + 1));
            AfterEachPowerCut(recovered => Assert.True(
                recovered.Recovery.Groups.GetValueOrDefault(1u)?.LastIndex == last + 1,
                $"killed at operation {killedAt}: entries up to {last + 1} were durable, but after the power cut the last one is "
                + $"{recovered.Recovery.Groups.GetValueOrDefault(1u)?.LastIndex ?? 0}"));
        }
    }

    [Fact]
    public void Opening_the_log_syncs_the_directories_of_a_killed_process()
    {
        Open();
        var synced = new List<string>();
        for (var i = Files.Operations + 1; i < Files.Operations + 20; i++)
        {
            Files.FailAtOperation(i, (kind, path) =>
            {
                if (kind == Harness.Io.DeviceOperation.Sync)
                    synced.Add(path);
                return null;
            });
        }

        Open();
        Assert.Contains(Home, synced);
        Assert.Contains(Path.GetFullPath("/node"), synced);
    }

    /// <summary>Writes large entries and moves the start of the log, so that segments are added and dropped.</summary>
    private static void Fill(WriteAheadLog log, ulong from, ulong through)
    {
        for (var i = from; i <= through; i++)
        {
            log.Write(Entries(1, i, i, size: 6000));
            while (log.RunBackgroundStep())
            {
            }

            if (i > 3)
                log.Write(Start(1, i - 3, 1));
        }
    }

    private void AfterEachPowerCut(Action<WriteAheadLog> check)
    {
        var before = Files;
        for (var seed = 1UL; seed <= 12; seed++)
        {
            Files = before.Crash(seed);
            check(Open());
        }
    }
}
