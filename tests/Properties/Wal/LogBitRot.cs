using RaftKv.Engine;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Wal;
using Xunit;

namespace RaftKv.Tests.Properties.Wal;

/// <summary>
/// Flips bits, overwrites sectors and deletes files. Each change must be found or be harmless. The log never returns
/// wrong bytes.
/// </summary>
public sealed class LogBitRot
{
    private const string Directory = "/node/wal";

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Damage_to_a_sealed_log_is_found_or_harmless()
    {
        int found = 0, harmless = 0, leftOut = 0;
        foreach (var seed in CaseCount.Seeds(60))
        {
            var random = new SeededRandom(seed);
            var segment = random.Chance(500) ? 8192 : 16384;
            var life = new LogLife(new SimulatedFileSystem("/node"), random, LogCrashes.Options(segment, seed));
            life.Run(random.Between(5, 80));
            if (random.Chance(500))
            {
                life.Log!.SaveGroups();
                life.Run(random.Below(20));
            }

            // A log that was just opened writes no empty frame by itself.
            if (!life.Log!.Seal())
                life.Log.Write(new WalBatch());
            while (life.Log.RunBackgroundStep())
            {
            }

            for (var i = 0; i < 12; i++)
            {
                var undo = Rot(life.Files, random, out var what);
                try
                {
                    // All entries of an opened log must be readable.
                    var log = WriteAheadLog.Open(life.Files, Directory, LogCrashes.Options(segment, seed), LogCrashes.Identity);
                    // With the saved groups, the log may begin behind the damage.
                    var expected = Check(log, life.Model, random, $"RAFTKV_SEED={seed}: {what}");
                    harmless++;
                    leftOut += expected == life.Model ? 0 : 1;
                }
                catch (WalDamagedException)
                {
                    found++;
                }

                undo();
            }
        }

        Assert.True(found > 0 && harmless > 0 && leftOut > 0);
    }

    /// <summary>Damages headers and frames, then writes, compacts and starts again: the second start must have all that the first had.</summary>
    [SeededProperty(200)]
    public void A_log_opens_and_goes_on_after_damage_that_is_older_than_the_saved_groups(Seed seed)
    {
        var random = new SeededRandom(seed);
        var options = LogCrashes.Options(16384, seed);
        var life = new LogLife(new SimulatedFileSystem("/node"), random, options);
        life.Run(random.Between(5, 60));
        life.Log!.SaveGroups();
        var old = life.Log.Index.Segments.Select(s => (s.Path, s.End)).ToList();
        life.Run(random.Below(8));
        life.Log.Write(new WalBatch());
        for (var i = random.Between(1, 4); i > 0; i--)
        {
            var (path, end) = old[random.Below(old.Count)];
            // The first frame shows that a segment with a damaged header belongs to the log.
            var frames = (int)end - WalSegmentHeader.Size - WalFrameHeader.Size;
            var at = frames <= 0 || random.Chance(200) ? random.Below(WalSegmentHeader.Format.HeaderBytes) : end - 1 - random.Below(frames);
            if (life.Files.FileExists(path))
                life.Files.FlipBit(path, (at * 8) + random.Below(8));
        }

        var log = WriteAheadLog.Open(life.Files, Directory, options, LogCrashes.Identity);
        var model = Check(log, life.Model, random, "the damage");
        var batch = new WalBatch();
        foreach (var (number, group) in model.Groups)
        {
            batch.AppendEntry(number, group.Last + 1, uint.MaxValue, 0, 0, []);
            model.AppendEntry(number, new WalEntry(group.Last + 1, uint.MaxValue, 0, 0, default));
        }

        log.Write(batch);
        for (var i = random.Below(4); i > 0 && log.CollectCopies() is { } copies; i--)
            log.Write(copies);
        if (random.Chance(500))
            log.SaveGroups();
        LiveRecordCheck.Check(log);
        var again = WriteAheadLog.Open(life.Files.Crash(seed), Directory, options, LogCrashes.Identity);
        Assert.Equal(model.Describe(), WalModel.Describe(again, model));
    }

    [SeededProperty(60)]
    public void A_flipped_bit_in_the_last_batch_of_an_unsealed_log_is_found_or_harmless(Seed seed)
    {
        var random = new SeededRandom(seed);
        var options = new WalOptions { SegmentSize = 16384, FirstSegmentSize = 16384, Keys = TestKeys.For(seed) };
        var files = new SimulatedFileSystem("/node");
        var model = new WalModel();
        var script = new WalScript(random, 3, 100);
        var log = WriteAheadLog.Open(files, Directory, options, LogCrashes.Identity);
        var batch = new WalBatch();
        for (var i = random.Between(1, 6); i > 0; i--)
        {
            batch.Clear();
            script.Fill(batch, model);
            if (!batch.IsEmpty)
                log.Write(batch);
        }

        var segment = log.Index.Segments[^1];
        if (segment.End == WalSegmentHeader.Size)
            return;
        var path = segment.Path;
        for (var i = 0; i < 20; i++)
        {
            var bit = (WalSegmentHeader.Size * 8L) + random.Below((int)(segment.End - WalSegmentHeader.Size) * 8);
            files.FlipBit(path, bit);
            // The only change that cannot be seen: a sector with a single set bit looks unwritten after that bit was
            // flipped.
            var sector = files.ReadAll(path).AsSpan((int)(bit / 8 / 512 * 512), 512);
            if (sector.IndexOfAnyExcept((byte)0) < 0)
            {
                files.FlipBit(path, bit);
                continue;
            }

            try
            {
                var again = WriteAheadLog.Open(files, Directory, options, LogCrashes.Identity);
                Assert.True(WalModel.Describe(again) == model.Describe(), $"bit {bit} changed what the log holds");
                Assert.Equal(0, again.Recovery.TornBytes);
            }
            catch (WalDamagedException)
            {
                // The damage was found.
            }

            files.FlipBit(path, bit);
        }
    }

    /// <summary>Gives the log some checkpoints and compares it with the model. Returns the model without the entries that were left out.</summary>
    private static WalModel Check(WriteAheadLog log, WalModel model, SeededRandom random, string what)
    {
        foreach (var lost in log.Recovery.Groups.Values.Where(g => g.IsStartTermLost))
        {
            var group = model.Groups[lost.Group];
            var (index, term) = group.Entries.TryGetValue(lost.StartIndex, out var entry) && random.Chance(500)
                ? (entry.Index, entry.Term) : (group.Start, group.StartTerm);
            Assert.Equal(index == lost.StartIndex ? index : lost.StartIndex + 1, log.ResolveStart(lost.Group, index, term).StartIndex);
        }

        LiveRecordCheck.Check(log);
        var isLeftOut = log.Recovery.LeftOutDamage is not null;
        var expected = isLeftOut ? model.WithLaterStartsOf(log) ?? model : model;
        var (found, wanted) = (WalModel.Describe(log, isLeftOut ? expected : null), expected.Describe());
        Assert.True(found == wanted, $"after {what} ({log.Recovery.LeftOutDamage}), the log holds\n{found}\nbut should hold\n{wanted}");
        Assert.All(model.Groups, g => Assert.Equal(g.Value.Last, log.Recovery.Groups[g.Key].LastIndex));
        return expected;
    }

    private static Action Rot(SimulatedFileSystem files, SeededRandom random, out string what)
    {
        // A start deletes the kept files without reading them.
        var names = files.List(Directory).Where(name => !WalSegmentHeader.IsKeptName(name)).ToList();
        var path = Path.Combine(Directory, names[random.Below(names.Count)]);
        var before = files.ReadAll(path);
        var at = random.Chance(300) ? random.Below(random.Chance(500) ? WalSegmentHeader.UsedBytes : 4096) : random.Below(before.Length);
        switch (random.Below(3))
        {
            case 0:
                files.FlipBit(path, (at * 8L) + random.Below(8));
                what = $"a flipped bit at {at} of {path}";
                break;
            case 1:
                Overwrite(at / 512 * 512, new byte[512]);
                what = $"a zeroed sector at {at / 512 * 512} of {path}";
                break;
            default:
                var from = random.Below(before.Length / 512) * 512;
                Overwrite(at / 512 * 512, before.AsSpan(from, 512).ToArray());
                what = $"the sector at {from} written to {at / 512 * 512} of {path}";
                break;
        }

        return () => Overwrite(0, before);

        void Overwrite(int offset, byte[] bytes)
        {
            for (var i = 0; i < bytes.Length; i++)
            {
                var b = bytes[i];
                files.Corrupt(path, offset + i, _ => b);
            }
        }
    }
}
