using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Backups in an object store that fails as the test wants.</summary>
public sealed class BucketPlaceTests
{
    private readonly MemoryObjects _objects = new();
    private readonly MemoryBudget _memory = new(() => 64 << 20, 1);
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly BucketPlace _place;

    public BucketPlaceTests() => _place = Open(new(1_000, 3), Ambient.Time);

    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    [InlineData(1_001)]
    [InlineData(3_000)]
    [InlineData(50_001)]
    public async Task A_file_of_any_length_comes_back_in_reads_of_any_length(int length)
    {
        var (content, random) = (new byte[length], new Random(length));
        random.NextBytes(content);
        Assert.Equal(length, await CreateAsync(_place, content));
        await using var stream = _place.OpenRead(Assert.Single(await _place.ListAsync(default)));
        var (read, buffer) = (new List<byte>(), new byte[9_000]);
        while (await stream.ReadAsync(buffer.AsMemory(0, random.Next(1, buffer.Length))) is var count and > 0)
            read.AddRange(buffer[..count]);
        Assert.Equal(content, read);
    }

    [Fact]
    public async Task An_upload_borrows_two_short_parts_however_long_it_is()
    {
        const int Part = 300_000;
        var borrowed = 0L;
        _objects.BeforeRequest = (_, _) => Task.FromResult(borrowed = Math.Max(borrowed, _memory.BytesOf(MemoryPart.Backups)));
        await CreateAsync(Open(new(Part, 3), TimeProvider.System), new byte[10 * Part]);
        Assert.Equal((2L * Part, 0L), (borrowed, _memory.BytesOf(MemoryPart.Backups)));
    }

    [Theory]
    [InlineData(0, 5_001, 6)]
    [InlineData(3_000, 2_500, 3)]
    [InlineData(50_000, 50_001, 0)]
    [InlineData(50_000, 9_000, 0)]
    [InlineData(50_000, 120_000, 0)]
    public async Task The_parts_of_an_upload_are_equal_and_only_short_ones_wait_in_memory(int expected, int length, int inMemory)
    {
        var content = new byte[length];
        new Random(length).NextBytes(content);
        await _place.CreateAsync("file", async stream =>
        {
            UploadStream.Announce(stream, expected);
            foreach (var piece in content.Chunk(700))
                await stream.WriteAsync(piece);
        }, default);
        Assert.Equal(content, _objects.Objects["p/file"]);
        Assert.Equal(inMemory, _objects.PartsFromMemory.Count);
    }

    [Fact]
    public async Task A_backup_chooses_parts_that_are_long_enough()
    {
        var (cuts, value, parts) = (new MemoryCuts(_clock), new byte[50_000], 0);
        new Random(1).NextBytes(value);
        cuts.Put(0, [1], value);
        _objects.BeforeRequest = (request, _) => Task.FromResult(parts += request == "PutPartAsync" ? 1 : 0);
        await new ClusterBackup(cuts, 1, null, _clock).CreateFileAsync(_place, new(), default, default);
        Assert.InRange(parts, 3, 4);
        Assert.All([0, 1L << 30, 20L << 30, 1L << 40, 5L << 40],
            bytes => Assert.InRange(UploadParts.Default.BytesFor(bytes), Math.Max(5 << 20, 2 * bytes / 10_000), 4_000L << 20));
    }

    [Fact]
    public async Task All_increments_of_a_long_chain_share_the_memory_of_one_stream()
    {
        var nodes = new ArchivingNodes(_clock, new(new PhysicalFileSystem(), _objects.Store), _place.Location);
        var (keeper, value) = (nodes.Start("n1"), new byte[200_000]);
        new Random(1).NextBytes(value);
        for (var i = 0; i < 64; i++)
        {
            await nodes.RunAsync(1, keeper);
            nodes.Cuts.Put(0, [2], value);
        }

        var directory = await BackupDirectory.OpenAsync(_place, default);
        Assert.Equal(64, directory.Moments[^1].Chain.Count);
        using var chain = await directory.OpenAsync(directory.Moments[^1], null, default);
        var borrowed = 0L;
        chain.Space = chain.Space with { Memory = null };
        _objects.BeforeRequest = (_, _) => Task.FromResult(borrowed = Math.Max(borrowed, _memory.BytesOf(MemoryPart.Backups)));
        await chain.CopyToAsync(Stream.Null, [], null, default);
        Assert.InRange(borrowed, 1, 8 << 20);
        Assert.Equal(0, _memory.BytesOf(MemoryPart.Backups));
    }

    [Fact]
    public async Task An_upload_that_fails_at_any_request_leaves_nothing()
    {
        // The beginning, four parts, and the completion.
        for (var failing = 1; failing <= 6; failing++)
        {
            var left = failing;
            _objects.BeforeRequest = (_, _) => --left == 0 ? throw MemoryObjects.Refusal(507, "XMinioStorageFull") : Task.CompletedTask;
            await Assert.ThrowsAsync<DiskFullException>(() => CreateAsync(_place, new byte[4_000]));
            Assert.True(_objects.Objects.IsEmpty && _objects.Uploads.IsEmpty && _place.IsFull);
        }

        await CreateAsync(_place, new byte[4_000]);
        Assert.False(_place.IsFull);
    }

    [Theory]
    [Trait(Timing.Name, Timing.Simulated)]
    [InlineData(503, "SlowDown", int.MaxValue)]
    [InlineData(403, "ExpiredToken", 1)]
    [InlineData(404, "NoSuchBucket", 1)]
    [InlineData(404, "NotFound", 1)]
    public async Task A_store_that_fails_at_any_request_is_neither_empty_nor_damaged(int status, string code, int failures)
    {
        await AddBackupsAsync(4);
        _objects.Objects["p/renamed"] = _objects.Objects.Values.First();
        for (var failing = 1; ; failing++)
        {
            var left = failing;
            _objects.BeforeRequest = (_, _) => --left <= 0 && left > -failures ? throw MemoryObjects.Refusal(status, code) : Task.CompletedTask;
            var failure = await Record.ExceptionAsync(() => BackupVerification.RunAsync(_objects.Store, _place.Location));
            Assert.Equal(left > 0 ? null : typeof(BackupStoreException), failure?.GetType());
            if (left > 0)
                return;
        }
    }

    [Theory]
    [InlineData(30)]
    [InlineData(2_001)]
    public async Task An_upload_whose_last_request_was_repeated_accepts_only_its_own_object(int length)
    {
        var content = _objects.Objects["p/file"] = new byte[length];
        new Random(length).NextBytes(content);
        Assert.Equal(length, await _place.CreateAsync("file", async stream =>
        {
            foreach (var piece in content.Chunk(7))
                await stream.WriteAsync(piece);
        }, default));
        byte[][] others = [content[..^1], [.. content, 0], [.. content[..^2], (byte)~content[^2], content[^1]]];
        foreach (var other in others)
            await Assert.ThrowsAsync<NameTakenException>(() => CreateAsync(_place, other));
    }

    [Fact]
    public async Task A_writer_waits_for_a_long_part_in_short_pauses()
    {
        const int Piece = 64 << 10;
        var (clock, sent) = (new PauseCounter(), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        _objects.BeforeRequest = (_, token) => sent.Task.WaitAsync(token);
        await Open(new(8 * Piece, 1), clock).CreateAsync("file", async stream =>
        {
            UploadStream.Announce(stream, 16 * Piece);
            for (var i = 0; i < 16 + 16; i++)
                await stream.WriteAsync(new byte[Piece]);
            sent.SetResult();
        }, default);
        Assert.Equal(4, clock.Pauses);
    }

    [Fact]
    public async Task A_prefix_that_ends_like_a_file_gives_its_backups_back()
    {
        const string Url = "s3://b/today.raftkv";
        var place = new BackupPlaces(new PhysicalFileSystem(), _objects.Store).ForBackup(Url);
        var backup = await new ClusterBackup(new MemoryCuts(_clock), 1, null, _clock).CreateFileAsync(place, new(), default, default);
        foreach (var location in new[] { Url, backup.File! })
            Assert.Equal(backup.File, Assert.Single((await BackupVerification.RunAsync(_objects.Store, location)).RestorePoints).File);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task A_read_that_breaks_off_is_repeated()
    {
        await AddBackupsAsync(4);
        var reads = 0;
        _objects.BeforeRequest = (request, _) => request == "ReadAsync" && ++reads % 3 > 0 ? throw new EndOfStreamException() : Task.CompletedTask;
        Assert.Equal(4, (await BackupVerification.RunAsync(_objects.Store, _place.Location)).RestorePoints.Count);
    }

    [Fact]
    public async Task Only_the_headers_of_new_and_changed_objects_are_read_again()
    {
        await AddBackupsAsync(20);
        var (directory, reads) = (await BackupDirectory.OpenAsync(_place, default), 0);
        await AddBackupsAsync(1);
        _objects.Objects[$"p/{directory.Backups[3].Name}"] = new byte[directory.Backups[3].Length];
        _objects.BeforeRequest = (request, _) => Task.FromResult(reads += request == "ReadAsync" ? 1 : 0);
        directory = await directory.RefreshAsync(default);
        Assert.Equal((2, 21, 20, 0L), (reads, directory.Backups.Count, directory.Moments.Count, _memory.BytesOf(MemoryPart.Backups)));
    }

    [Fact]
    public async Task A_request_to_a_silent_store_ends_at_its_deadline_or_with_its_caller()
    {
        _objects.BeforeRequest = (_, token) => new TaskCompletionSource().Task.WaitAsync(token);
        var failure = await Assert.ThrowsAsync<BackupStoreException>(() => Open(UploadParts.Default, _clock).ListAsync(default));
        Assert.Equal("the store of s3://b/p has not answered within 30 s", failure.Message);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _place.ListAsync(new(canceled: true)));
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task No_text_of_an_SDK_is_passed_on()
    {
        foreach (var thrown in new[] { MemoryObjects.Refusal(400, "?sig=hush"), new InvalidOperationException("hush", new IOException("hush")) })
        {
            _objects.BeforeRequest = (_, _) => throw thrown;
            Assert.DoesNotMatch("hush", $"{await Assert.ThrowsAsync<BackupStoreException>(() => _place.ListAsync(default))}");
        }
    }

    [Theory]
    [InlineData("s3://id:hush@b/p", "wrong URL")]
    [InlineData("s3://id:hush/more@b/p", "wrong URL")]
    [InlineData("azblob://c/p?sig=hush", "wrong URL")]
    [InlineData("s3://", "wrong URL")]
    [InlineData("s3://b/../hush", "wrong URL")]
    [InlineData("s3://b/$hush", "wrong URL")]
    [InlineData("gs://b/hush", "allowed: a path")]
    [InlineData("S3://b/hush/", "RaftKv.Backup.S3")]
    public void A_wrong_URL_is_refused_and_not_repeated(string location, string advice)
    {
        Action[] starts = [() => new RaftKvOptions { ArchiveDirectory = location }.Validate(),
            () => new RaftKvOptions { RestoreFrom = location }.Validate()];
        Assert.All(starts, start => Assert.Matches($"^(?!.*hush).*{advice}", Assert.Throws<ArgumentException>(start).Message));
    }

    private static Task<long> CreateAsync(BucketPlace place, byte[] content) =>
        place.CreateAsync("file", stream => stream.WriteAsync(content).AsTask(), default);

    private BucketPlace Open(UploadParts parts, TimeProvider clock) =>
        new(new(_objects.Store, clock), new("s3", "b", "p")) { Parts = parts, Memory = _memory };

    private async Task AddBackupsAsync(int count)
    {
        for (var i = 0; i < count; i++)
            await new ClusterBackup(new MemoryCuts(_clock), 1, null, _clock).CreateFileAsync(_place, new(), default, default);
    }

    /// <summary>Counts timers of one second, and fires them at once. Other timers never fire.</summary>
    private sealed class PauseCounter : TimeProvider
    {
        public int Pauses { get; private set; }

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (dueTime != TimeSpan.FromSeconds(1))
                return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
            Pauses++;
            return base.CreateTimer(callback, state, TimeSpan.Zero, period);
        }
    }
}
