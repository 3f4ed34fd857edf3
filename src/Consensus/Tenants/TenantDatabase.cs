using System.Globalization;
using System.Text;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Entry in the catalogue's list of databases 1 and up. The key is <c>database/OWNER/NUMBER</c>. The value is the
/// database's name in the catalogue and the numbers of its partitions, as text. Immutable. The list repeats facts
/// from the databases' records (<see cref="TenantRecord"/>), so that a node can find the databases of one tenant
/// without reading all records.
/// </summary>
/// <param name="Name">Name in the catalogue: <see cref="NameOf"/>.</param>
/// <param name="Owner"><see cref="TenantRecord.Id"/> of the tenant.</param>
/// <param name="Number">Number of the database, from 1.</param>
public sealed record TenantDatabase(string Name, uint Owner, int Number, IReadOnlyList<uint> Partitions)
{
    /// <summary>Number of databases per tenant, including database 0.</summary>
    public const int Count = 16;

    public static ReadOnlyMemory<byte> Prefix { get; } = Encoding.UTF8.GetBytes("database/");

    /// <summary>Returns the prefix of the catalogue keys of a tenant's databases.</summary>
    public static byte[] PrefixOf(uint owner) =>
        [.. Prefix.Span, .. Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{owner}/"))];

    public byte[] Key => [.. PrefixOf(Owner), .. Encoding.UTF8.GetBytes(Number.ToString(CultureInfo.InvariantCulture))];

    /// <summary>
    /// Returns the name under which the catalogue has the record of a database: <c>TENANT:OWNER:NUMBER</c>. Tenant
    /// names have no colon. The id of the tenant is part of it, so a later tenant of the same name does not see the
    /// databases of an earlier one.
    /// </summary>
    public static string NameOf(string tenant, uint owner, int number) => string.Create(CultureInfo.InvariantCulture, $"{tenant}:{owner}:{number}");

    /// <summary>True if a catalogue name belongs to a database, not to a tenant.</summary>
    public static bool IsName(string name) => name.Contains(':', StringComparison.Ordinal);

    /// <summary>Returns the tenant of a catalogue name, which is the name of a tenant or of a database.</summary>
    public static string TenantOf(string name) => name.Split(':')[0];

    /// <summary>Returns the <see cref="TenantRecord.Id"/> of the tenant of a database, from the database's name.</summary>
    public static uint OwnerOf(string name) => uint.Parse(name.Split(':')[1], CultureInfo.InvariantCulture);

    /// <summary>Returns the number in the name of a database.</summary>
    public static int NumberOf(string name) => int.Parse(name.Split(':')[2], CultureInfo.InvariantCulture);

    /// <summary>
    /// False for a database whose tenant was dropped, or replaced by another one of the same name. True for all other catalogue names.
    /// </summary>
    /// <param name="name">Name in the catalogue.</param>
    /// <param name="idOf">Returns the <see cref="TenantRecord.Id"/> of a tenant; null if there is none.</param>
    public static bool HasOwner(string name, Func<string, uint?> idOf) =>
        !IsName(name) || OwnerOf(name) == (TenantOf(name) == TenantRecord.Default ? 0 : idOf(TenantOf(name)));

    public static TenantDatabase Of(string name, TenantRecord record) =>
        new(name, OwnerOf(name), int.Parse(name.Split(':')[2], CultureInfo.InvariantCulture), [.. record.Partitions.Select(p => p.Number)]);

    public static TenantDatabase Read(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var place = Encoding.UTF8.GetString(key[Prefix.Length..]).Split('/');
        var parts = Encoding.UTF8.GetString(value).Split(' ');
        return new(parts[0], uint.Parse(place[0], CultureInfo.InvariantCulture), int.Parse(place[1], CultureInfo.InvariantCulture),
            [.. parts.Skip(1).Select(p => uint.Parse(p, CultureInfo.InvariantCulture))]);
    }

    public byte[] Write() => Encoding.UTF8.GetBytes(string.Join(' ', Partitions.Select(p => p.ToString(CultureInfo.InvariantCulture)).Prepend(Name)));
}
