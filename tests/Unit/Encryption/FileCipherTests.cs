using RaftKv.Engine.Encryption;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Encryption;

public sealed class FileCipherTests
{
    private readonly DataKey _key = DataKey.Create();
    private readonly byte[] _salt = FileCipher.CreateSalt();
    private readonly byte[] _seal = new byte[FileCipher.SealBytes];
    private readonly byte[] _opened = new byte[1000];

    [Fact]
    public void A_piece_that_is_sealed_in_place_opens_again()
    {
        var cipher = _key.CreateCipher(_salt);
        var piece = new byte[1000];
        piece.AsSpan().Fill(7);
        cipher.Seal(piece, "5"u8, piece, _seal);

        Assert.True(piece.AsSpan().Count((byte)7) < 100);
        Assert.True(_key.CreateCipher(_salt).TryOpen(piece, _seal, "5"u8, _opened));
        Assert.Equal(-1, _opened.AsSpan().IndexOfAnyExcept((byte)7));
    }

    [Fact]
    public void A_piece_does_not_open_after_any_change()
    {
        var cipher = _key.CreateCipher(_salt);
        var sealedPiece = new byte[1000];
        cipher.Seal(new byte[1000], "5"u8, sealedPiece, _seal);

        Assert.False(cipher.TryOpen(sealedPiece, _seal, "6"u8, _opened));
        Assert.False(cipher.TryOpen(sealedPiece.AsSpan(1), _seal, "5"u8, _opened.AsSpan(1)));
        Assert.False(_key.CreateCipher(FileCipher.CreateSalt()).TryOpen(sealedPiece, _seal, "5"u8, _opened));
        Assert.False(DataKey.Create().CreateCipher(_salt).TryOpen(sealedPiece, _seal, "5"u8, _opened));
        for (var i = 0; i < _seal.Length; i++)
        {
            _seal[i] ^= 1;
            Assert.False(cipher.TryOpen(sealedPiece, _seal, "5"u8, _opened));
            _seal[i] ^= 1;
        }

        sealedPiece[999] ^= 1;
        Assert.False(cipher.TryOpen(sealedPiece, _seal, "5"u8, _opened));
        sealedPiece[999] ^= 1;
        Assert.True(cipher.TryOpen(sealedPiece, _seal, "5"u8, _opened));
    }

    [Fact]
    public void Equal_pieces_at_the_same_place_get_different_nonces()
    {
        var cipher = _key.CreateCipher(_salt);
        var nonces = new HashSet<string>();
        for (var i = 0; i < 1000; i++)
        {
            cipher.Seal([], "5"u8, [], _seal);
            Assert.True(nonces.Add(Convert.ToHexString(_seal.AsSpan(0, 12))));
        }

        // Another process, with the same file, draws others again: they do not come from the key, the salt or a counter.
        Assert.True(nonces.Select(nonce => nonce[..8]).Distinct().Count() > 990);
    }

    [Fact]
    public void Threads_share_a_cipher()
    {
        var cipher = _key.CreateCipher(_salt);
        Parallel.For(0, 2000, i =>
        {
            var (piece, seal) = (new byte[64], new byte[FileCipher.SealBytes]);
            piece.AsSpan().Fill((byte)i);
            cipher.Seal(piece, [], piece, seal);
            Assert.True(cipher.TryOpen(piece, seal, [], piece));
            Assert.Equal(-1, piece.AsSpan().IndexOfAnyExcept((byte)i));
        });
    }

    [Fact]
    public void A_piece_costs_no_allocation()
    {
        var cipher = _key.CreateCipher(_salt);
        var piece = new byte[1000];
        SealAndOpen(1000);

        // The queue of idle ciphers may begin another segment.
        Assert.InRange(Allocations.Of(() => SealAndOpen(1000)), 0, 2000);

        void SealAndOpen(int times)
        {
            for (var i = 0; i < times; i++)
            {
                cipher.Seal(piece, "5"u8, piece, _seal);
                cipher.TryOpen(piece, _seal, "5"u8, piece);
            }
        }
    }
}
