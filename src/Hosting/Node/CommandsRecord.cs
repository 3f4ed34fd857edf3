using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Custom commands of the members' programs, in the meta group's catalogue: key <c>commands</c>, as JSON. Missing while no member has any.
/// </summary>
internal sealed record CommandsRecord(IReadOnlyList<MemberCommands> Members) : CatalogueObject
{
    /// <summary>Decodes a record.</summary>
    /// <exception cref="JsonException">The value is not a valid record.</exception>
    public static CommandsRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, ClusterMessages.Default.CommandsRecord, "record of the custom commands");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, ClusterMessages.Default.CommandsRecord);

    /// <summary>Returns the commands that a member has announced.</summary>
    public IReadOnlyList<string> Of(ulong member) => Members.FirstOrDefault(m => m.Number == member)?.Names ?? [];

    /// <summary>Returns the CRC-32C of sorted names, separated by spaces; 0 for none. A join request is too short for the names.</summary>
    public static uint HashOf(IEnumerable<string> names) =>
        string.Join(' ', names) is { Length: > 0 } text ? Crc32C.Append(0, Encoding.UTF8.GetBytes(text)) : 0;

    /// <summary>Adds the members that have announced nothing yet, and have joined with the same commands as another member has.</summary>
    public CommandsRecord WithJoined(IEnumerable<MemberRecord> members)
    {
        var all = Members.ToList();
        foreach (var joined in members.Where(m => m.CommandsHash != 0 && Members.All(announced => announced.Number != m.Number)))
        {
            if (Members.FirstOrDefault(announced => HashOf(announced.Names) == joined.CommandsHash) is { } same)
                all.Add(new MemberCommands(joined.Number, same.Names));
        }

        return this with { Members = all };
    }
}

/// <summary>Custom commands of one member.</summary>
internal sealed record MemberCommands(ulong Number, IReadOnlyList<string> Names) : CatalogueObject;
