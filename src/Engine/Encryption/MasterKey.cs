using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;

namespace RaftKv.Engine.Encryption;

/// <summary>
/// The operator's key. It encrypts data keys, and these encrypt files. To change the master key, the operator gives two: the first one
/// encrypts, and each of them decrypts. Thread-safe.
/// </summary>
/// <remarks>Tests: <c>MasterKeyTests</c>.</remarks>
public sealed class MasterKey
{
    /// <summary>Bytes of an encrypted data key: nonce and tag, then the key.</summary>
    public const int EncryptedKeyBytes = FileCipher.SealBytes + DataKey.Size;

    /// <summary>Bytes of a master key.</summary>
    private const int Size = 32;

    private const string HowToCreate = "create one with 'raftkv key create FILE' or 'openssl rand -base64 32'";

    private readonly List<(FileCipher Cipher, string Id)> _keys = [];

    private MasterKey(string source) => Source = source;

    /// <summary>Where the key comes from, in words for a message.</summary>
    public string Source { get; }

    /// <summary>
    /// Id of the key that encrypts: eight hexadecimal digits, derived from the key. They tell keys apart and reveal nothing about them.
    /// </summary>
    public string Id => _keys[0].Id;

    /// <summary>Ids of all keys.</summary>
    public IEnumerable<string> Ids => _keys.Select(key => key.Id);

    /// <summary>Returns a random key as Base64.</summary>
    public static string CreateText() => Convert.ToBase64String(RandomNumberGenerator.GetBytes(Size));

    /// <summary>
    /// Reads keys from text, one a line: 32 bytes in Base64, with the standard or the URL-safe alphabet, or in hexadecimal digits.
    /// </summary>
    /// <param name="text">The text. Blank lines, comments, quotes and <c>NAME=</c> have no meaning.</param>
    /// <param name="source">Where the text comes from, in words for a message.</param>
    /// <exception cref="MasterKeyException">There is no key, or a line is none.</exception>
    public static MasterKey Parse(string text, string source)
    {
        ArgumentNullException.ThrowIfNull(text);
        var master = new MasterKey(source);
        foreach (var line in SecretLine.Split(text).Where(line => !line.IsComment && !line.IsAmbiguous))
        {
            var key = Decode(line.Text) ?? Decode(line.Value) ?? throw new MasterKeyException(
                $"line {line.Number} of {source} is not a key of 32 bytes in Base64 or hexadecimal digits; {HowToCreate}");
            var id = Convert.ToHexStringLower(HKDF.DeriveKey(HashAlgorithmName.SHA256, key, 4, info: "raftkv key id"u8.ToArray()));
            master._keys.Add((new FileCipher(key, []), id));
        }

        return master._keys.Count > 0 ? master : throw new MasterKeyException($"{source} has no key; {HowToCreate}");
    }

    /// <summary>Reads keys from a file, as <see cref="Parse"/> does.</summary>
    /// <exception cref="MasterKeyException">The file cannot be read, or is no key file.</exception>
    public static MasterKey Read(string path)
    {
        // A key file is short. A limit keeps a wrong path from filling the memory.
        const int MaxBytes = 64 << 10;
        if (SecretText.IsSecretInsteadOfPath(path))
            throw new MasterKeyException("the path of the key file looks like the key itself: write the key into a file, and give its path");
        try
        {
            using var stream = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            using var reader = new StreamReader(stream, Encoding.UTF8);
            var text = new char[MaxBytes];
            return Parse(new string(text, 0, reader.ReadBlock(text)), $"key file {path}");
        }
        catch (Exception e) when (e is (IOException and not MasterKeyException) or UnauthorizedAccessException)
        {
            throw new MasterKeyException($"key file {path} cannot be read: {e.Message.TrimEnd('.')}", e);
        }
    }

    /// <summary>Encrypts a data key, with <paramref name="associated"/> as in <see cref="FileCipher.Seal"/>.</summary>
    public byte[] Encrypt(DataKey key, ReadOnlySpan<byte> associated)
    {
        ArgumentNullException.ThrowIfNull(key);
        var encrypted = new byte[EncryptedKeyBytes];
        _keys[0].Cipher.Seal(key.Bytes, associated, encrypted.AsSpan(FileCipher.SealBytes), encrypted.AsSpan(0, FileCipher.SealBytes));
        return encrypted;
    }

    /// <summary>
    /// Decrypts a data key. Null if none of the keys has encrypted it, or if <paramref name="encrypted"/> or
    /// <paramref name="associated"/> has changed.
    /// </summary>
    public DataKey? TryDecrypt(ReadOnlySpan<byte> encrypted, ReadOnlySpan<byte> associated) =>
        encrypted.Length == EncryptedKeyBytes && TryOpen(encrypted, associated) is { } key ? new DataKey(key) : null;

    /// <summary>Encrypts a short secret that must be readable without the data keys. Returns Base64.</summary>
    public string EncryptText(string text, ReadOnlySpan<byte> associated)
    {
        var plain = Encoding.UTF8.GetBytes(text);
        var encrypted = new byte[FileCipher.SealBytes + plain.Length];
        _keys[0].Cipher.Seal(plain, associated, encrypted.AsSpan(FileCipher.SealBytes), encrypted.AsSpan(0, FileCipher.SealBytes));
        return Convert.ToBase64String(encrypted);
    }

    /// <summary>Decrypts a result of <see cref="EncryptText"/>. Null in the cases of <see cref="TryDecrypt"/>.</summary>
    public string? TryDecryptText(string encrypted, ReadOnlySpan<byte> associated) =>
        Base64.IsValid(encrypted) && TryOpen(Convert.FromBase64String(encrypted), associated) is { } plain ? Encoding.UTF8.GetString(plain) : null;

    private byte[]? TryOpen(ReadOnlySpan<byte> encrypted, ReadOnlySpan<byte> associated)
    {
        if (encrypted.Length < FileCipher.SealBytes)
            return null;
        var plain = new byte[encrypted.Length - FileCipher.SealBytes];
        foreach (var (cipher, _) in _keys)
        {
            if (cipher.TryOpen(encrypted[FileCipher.SealBytes..], encrypted[..FileCipher.SealBytes], associated, plain))
                return plain;
        }

        return null;
    }

    private static byte[]? Decode(string text)
    {
        try
        {
            var key = text.Length == 2 * Size
                ? Convert.FromHexString(text)
                : Convert.FromBase64String(text.Replace('-', '+').Replace('_', '/').TrimEnd('=').PadRight((text.TrimEnd('=').Length + 3) & ~3, '='));
            return key.Length == Size ? key : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }
}
