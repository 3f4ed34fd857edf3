using System.Security.Cryptography;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal.Format;
using RaftKv.Hosting.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Encryption;

/// <summary>These tests decrypt without the product's code, because a round trip misses a mistake that writer and reader share.</summary>
public sealed class CipherFormatTests
{
    private const int PieceBytes = 65_536;

    private static readonly byte[] Key = Numbered(32), Salt = Numbered(64)[32..];

    [Fact]
    public void Each_backup_has_its_own_key_and_salt_and_opens_only_with_its_id()
    {
        var (master, id) = (MasterKey.Parse(Convert.ToHexString(Key), "k"), new Guid(Numbered(16)));
        var ((cipher, first), (_, second)) = (BackupEncryption.Create(master, id), BackupEncryption.Create(master, id));
        var (piece, seal) = (Numbered(50), new byte[28]);
        cipher.Seal(piece, [7], piece, seal);

        Assert.Equal(Numbered(50), Decrypt(KeyOf(first), first.Salt, seal, piece, [7]));
        Assert.Equal(Convert.ToHexStringLower(HKDF.DeriveKey(HashAlgorithmName.SHA256, Key, 4, [], [.. "raftkv key id"u8])), first.MasterKey);
        Assert.NotEqual(KeyOf(first)[16..], KeyOf(second)[16..]);
        Assert.NotEqual(first.Salt[16..], second.Salt[16..]);
        Assert.Throws<MasterKeyException>(() => first.Open(master, Guid.Empty, "b"));
        Assert.Throws<MasterKeyException>(() => first.Open(null, id, "b"));
        Assert.Null(master.TryDecrypt([.. first.Key, 0], id.ToByteArray()));
        var rotated = MasterKey.Parse($"{MasterKey.CreateText()}\n{Convert.ToHexString(Key)}", "k");
        Assert.True(first.Open(rotated, id, "b").TryOpen(piece, seal, [7], piece));

        byte[] KeyOf(BackupEncryption backup) => Decrypt(Key, [], backup.Key[..28], backup.Key[28..], id.ToByteArray());
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(PieceBytes, 1)]
    [InlineData(PieceBytes + 1, 2)]
    [InlineData(2 * PieceBytes, 2)]
    [InlineData((2 * PieceBytes) + 1, 3)]
    public void Each_piece_of_a_frame_is_bound_to_its_header_and_its_place(int length, int pieces)
    {
        var (cipher, seals, opened) = (new DataKey(Key).CreateCipher(Salt), pieces * 28, new byte[length]);
        byte[] body = [.. new byte[seals], .. Numbered(length)];
        var header = new WalFrameHeader(Sequence: 9, Segment: 7, FirstSegment: 5, body.Length, Records: 3, 0, 0);
        Assert.Equal((seals, seals), (WalEncryptedBody.SealsOf(length), WalEncryptedBody.SealsIn(body.Length)));
        WalEncryptedBody.Seal(cipher, header, body);

        Assert.Equal(Numbered(length), body[seals..].Chunk(PieceBytes).SelectMany((piece, i) =>
            Decrypt(
                Key, Salt, body[(i * 28)..], piece, [.. new[] { 9, 0, 7, 0, 5, 0, body.Length, 3, i }.SelectMany(BitConverter.GetBytes)])).ToArray());
        Assert.True(WalEncryptedBody.TryOpen(cipher, header, body, opened));
        Assert.Equal(Numbered(length), opened);
        for (var at = seals; at < body.Length; at += PieceBytes)
            Assert.False(WalEncryptedBody.TryOpen(cipher, header, [.. body[..at], (byte)~body[at], .. body[(at + 1)..]], opened));
    }

    [Fact]
    public void Nonces_share_no_random_bytes()
    {
        var (cipher, seal, seen) = (new DataKey(Key).CreateCipher(Salt), new byte[28], new HashSet<long>());
        for (var i = 0; i < 1100; i++)
        {
            cipher.Seal([], [], [], seal);
            for (var at = 0; at <= 4; at++)
                Assert.True(seen.Add(BitConverter.ToInt64(seal, at)));
        }
    }

    private static byte[] Numbered(int length) => [.. Enumerable.Range(1, length).Select(i => (byte)(i % 251))];

    private static byte[] Decrypt(byte[] key, byte[] salt, byte[] seal, byte[] piece, byte[] associated)
    {
        using var aes = new AesGcm(HKDF.DeriveKey(HashAlgorithmName.SHA256, key, 32, salt, [.. "raftkv file"u8]), 16);
        var plain = new byte[piece.Length];
        aes.Decrypt(seal.AsSpan(0, 12), piece, seal.AsSpan(12, 16), plain, associated);
        return plain;
    }
}
