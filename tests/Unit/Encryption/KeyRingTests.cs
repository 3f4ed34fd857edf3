using System.Text;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Encryption;

public sealed class KeyRingTests
{
    private const string Directory = "/data";
    private const ulong Owner = 17;

    private static readonly string First = MasterKey.CreateText(), Second = MasterKey.CreateText();

    private readonly SimulatedFileSystem _files = new();
    private long _now = 1_700_000_000_000;

    public KeyRingTests() => _files.CreateDirectory(Directory);

    [Fact]
    public void A_file_opens_after_a_restart_and_after_new_data_keys()
    {
        var header = new byte[KeyRing.FileHeaderBytes];
        var seal = new byte[FileCipher.SealBytes];
        var ring = Create();
        ring.CreateCipher(header).Seal([], [], [], seal);
        ring.Rotate();

        var reopened = Open(First);
        Assert.True(reopened.OpenCipher(header)!.TryOpen([], seal, [], []));
        Assert.Equal([1u, 2u], reopened.Keys.Select(key => key.Number));
        reopened.CreateCipher(header);
        Assert.Equal(2, header[0]);
        header[0] = 3;
        Assert.Null(reopened.OpenCipher(header));
    }

    [Fact]
    public void After_a_week_the_next_file_gets_a_new_key()
    {
        var header = new byte[KeyRing.FileHeaderBytes];
        var ring = Create();
        _now += (long)KeyRing.MaxAge.TotalMilliseconds - 1;
        ring.CreateCipher(header);
        Assert.Equal(1, header[0]);

        _now++;
        ring.CreateCipher(header);
        Assert.Equal(2, header[0]);
        Assert.Equal(2u, Open(First).Newest);
    }

    [Fact]
    public void A_full_disk_keeps_the_old_key()
    {
        var ring = Create();
        _now += (long)KeyRing.MaxAge.TotalMilliseconds;
        _files.Capacity = _files.Used;

        Assert.NotNull(ring.CreateCipher(new byte[KeyRing.FileHeaderBytes]));
        Assert.Equal(1u, ring.Newest);
    }

    /// <summary>All nodes of a cluster reach the limit at about the same time.</summary>
    [Fact]
    public void A_full_list_of_keys_keeps_the_newest_key_in_use()
    {
        const int MostKeys = 10_000;
        AtomicFile.Replace(_files, Directory + "/keys", FileWithKeys(MostKeys));
        var ring = Open(First);
        Assert.Contains("no more fit", Assert.Throws<MasterKeyException>(ring.Rotate).Message, StringComparison.Ordinal);
        _now += (long)KeyRing.MaxAge.TotalMilliseconds;

        Assert.NotNull(ring.CreateCipher(new byte[KeyRing.FileHeaderBytes]));
        Assert.Equal((uint)MostKeys, ring.Newest);
    }

    [Fact]
    public void A_wrong_master_key_is_refused_and_changes_nothing()
    {
        Create();
        var before = _files.ReadAll(Directory + "/keys");
        var error = Assert.Throws<MasterKeyException>(() => Open(Second));

        Assert.Equal(
            $"{Directory} is encrypted with master key {IdOf(First)}, and key file k has {IdOf(Second)}; start the node with the right key",
            error.Message);
        Assert.Equal(before, _files.ReadAll(Directory + "/keys"));
    }

    [Fact]
    public void The_master_key_changes_with_two_keys_and_a_restart_at_any_moment()
    {
        var created = Create();
        var header = new byte[KeyRing.FileHeaderBytes];
        var seal = new byte[FileCipher.SealBytes];
        created.CreateCipher(header).Seal([], [], [], seal);
        var operations = _files.Operations;
        Open($"{Second}\n{First}");
        operations = _files.Operations - operations;
        Assert.Throws<MasterKeyException>(() => Open(First));
        Assert.True(Open(Second).OpenCipher(header)!.TryOpen([], seal, [], []));

        for (long at = 1; at <= operations; at++)
        {
            var files = new SimulatedFileSystem();
            files.CreateDirectory(Directory);
            files.SyncDirectory("/");
            KeyRing.Create(files, Directory, MasterKey.Parse(First, "k"), Owner, () => _now);
            files.CrashAtOperation(files.Operations + at);
            Assert.ThrowsAny<Exception>(() => KeyRing.Open(files, Directory, MasterKey.Parse($"{Second}\n{First}", "k"), Owner, () => _now));
            var after = KeyRing.Open(files.Crash((ulong)at), Directory, MasterKey.Parse($"{Second}\n{First}", "k"), Owner, () => _now);
            Assert.Equal(1u, after.Newest);
        }
    }

    /// <summary>An operator discards the old master key when the node shows the id of the new one.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_new_master_key_is_shown_only_after_it_has_encrypted_the_file(bool isInUse)
    {
        Assert.Equal(IdOf(First), Create().MasterKeyId);
        var (files, capacity) = (new InterposedFileSystem(_files) { IsInUse = _ => isInUse }, _files.Capacity);
        if (!isInUse)
            _files.Capacity = _files.Used;
        var ring = KeyRing.Open(files, Directory, MasterKey.Parse($"{Second}\n{First}", "k"), Owner, () => _now);
        Assert.Throws<MasterKeyException>(() => Open(Second));
        Assert.Equal(IdOf(First), ring.MasterKeyId);

        (files.IsInUse, _files.Capacity) = (null, capacity);
        ring.Rotate();
        Assert.Equal(IdOf(Second), ring.MasterKeyId);
        Assert.Equal(IdOf(Second), Open(Second).MasterKeyId);
    }

    [Fact]
    public void The_file_of_another_directory_and_a_damaged_one_have_their_own_messages()
    {
        Create();
        var other = Assert.Throws<MasterKeyException>(() => KeyRing.Open(_files, Directory, MasterKey.Parse(First, "k"), Owner + 1, () => _now));
        _files.FlipBit(Directory + "/keys", 500);
        var damaged = Assert.Throws<MasterKeyException>(() => Open(First));

        Assert.StartsWith($"{Path.Combine(Directory, "keys")} belongs to another data directory; ", other.Message, StringComparison.Ordinal);
        Assert.StartsWith($"{Path.Combine(Directory, "keys")} is damaged, ", damaged.Message, StringComparison.Ordinal);
    }

    private byte[] FileWithKeys(int count)
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        writer.Write(KeyRing.Format.Head(1));
        writer.Write(Owner);
        writer.Write(Encoding.ASCII.GetBytes(IdOf(First)));
        writer.Write(count);
        var (master, key) = (MasterKey.Parse(First, "k"), DataKey.Create());
        for (var number = 1; number <= count; number++)
        {
            writer.Write(number);
            writer.Write(_now);
            writer.Write(master.Encrypt(key, [.. BitConverter.GetBytes(Owner), .. BitConverter.GetBytes(number), .. BitConverter.GetBytes(_now)]));
        }

        writer.Write(Crc32C.Compute(stream.ToArray()));
        return stream.ToArray();
    }

    private static string IdOf(string key) => MasterKey.Parse(key, "k").Id;

    private KeyRing Create() => KeyRing.Create(_files, Directory, MasterKey.Parse(First, "key file k"), Owner, () => _now);

    private KeyRing Open(string keys) => KeyRing.Open(_files, Directory, MasterKey.Parse(keys, "key file k"), Owner, () => _now);
}
