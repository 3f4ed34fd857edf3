using RaftKv.Engine;
using RaftKv.Engine.Wal;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Wal;

/// <summary>
/// Cuts the power, kills the process or fails a sync at any device operation. Acknowledged batches must survive.
/// Other batches are there completely or not at all, and in order.
/// </summary>
public sealed class LogCrashes
{
    internal static readonly WalIdentity Identity = new(new Guid("6f1c2a52-7a3e-4f6a-9d5c-2b1f0e8d4c3b"), 2);

    [SeededProperty(40)]
    public void Acknowledged_batches_survive_any_power_cut_and_others_are_complete_or_absent(Seed seed)
    {
        var random = new SeededRandom(seed);
        var life = new LogLife(new SimulatedFileSystem("/node"), random, Options(random.Chance(500) ? 8192 : 16384, seed));
        for (var round = 0; round < 6; round++)
        {
            if (random.Chance(900))
                life.Files.CrashAtOperation(life.Files.Operations + 1 + random.Below(400));
            if (random.Chance(300))
                life.Files.FailSync(random.Between(1, 60));
            life.Run(random.Between(1, 120));
            if (random.Chance(500))
                life.Kill(random.Next());
            else
                life.PowerCut(random.Next());
        }

        life.Run(20);
    }

    /// <summary>Every start renames spare segments. Any number of starts in a row can be killed during the renames.</summary>
    [SeededProperty(400)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_log_opens_after_any_number_of_killed_starts(Seed seed)
    {
        var random = new SeededRandom(seed);
        var life = new LogLife(new SimulatedFileSystem("/node"), random, Options(8192, seed));
        life.Run(random.Below(3));
        for (var round = 0; round < 12; round++)
        {
            life.PrepareAllSegments();
            if (random.Chance(600))
                life.Kill(random.Next());
            else
                life.PowerCut(random.Next());
            life.Files.CrashAtOperation(life.Files.Operations + 1 + random.Below(24));
            life.Run(random.Below(3));
        }

        life.PowerCut(random.Next());
        life.Run(5);
    }

    [Fact]
    public void A_log_survives_a_power_cut_at_each_device_operation()
    {
        for (long at = 1; ; at++)
        {
            for (ulong loss = 0; loss < 3; loss++)
            {
                try
                {
                    var files = new SimulatedFileSystem("/node");
                    files.CrashAtOperation(at);
                    var life = new LogLife(files, new SeededRandom(7), Options(8192, (ulong)at));
                    if (life.Run(15))
                        return;
                    life.PowerCut(loss);
                    life.Run(5);
                }
                catch (Exception e)
                {
                    throw new InvalidOperationException($"crash at operation {at}, loss {loss}: {e.Message}", e);
                }
            }
        }
    }

    /// <summary>A failed sync ends the process. The next processes read the page cache. Then the power fails.</summary>
    [Fact]
    public void A_log_recovered_after_a_failed_sync_survives_a_power_cut()
    {
        for (var failing = 1; failing <= 40; failing++)
        {
            for (ulong loss = 0; loss < 4; loss++)
            {
                try
                {
                    var files = new SimulatedFileSystem("/node");
                    files.FailSync(failing);
                    var life = new LogLife(files, new SeededRandom(11), Options(8192, (ulong)failing));
                    life.Run(25);
                    life.Kill(loss);
                    life.Run((int)loss % 2);
                    life.PowerCut(loss);
                    life.Run(5);
                }
                catch (Exception e)
                {
                    throw new InvalidOperationException($"sync {failing} fails, loss {loss}: {e.Message}", e);
                }
            }
        }
    }

    /// <summary>Returns options for small segments. Logs with odd numbers are encrypted.</summary>
    internal static WalOptions Options(int segment, ulong number) => new()
    {
        SegmentSize = segment, FirstSegmentSize = 8192, RewriteAboveBytes = 0, StepBytes = 4096, MaxFrameBytes = 4096, Keys = TestKeys.For(number),
    };
}
