using System.Collections.Frozen;
using System.Text;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>Finds commands by name, ignoring case. For subcommands the name is the part behind '|'. Immutable.</summary>
internal sealed class CommandIndex(IReadOnlyList<RespCommand> commands)
{
    private const int MaxPackedLength = 16, MaxQuoteLength = 128;

    private readonly FrozenDictionary<UInt128, RespCommand> _byName =
        commands.Where(static c => NameOf(c).Length <= MaxPackedLength).ToFrozenDictionary(static c => Pack(Encoding.ASCII.GetBytes(NameOf(c))));

    private readonly RespCommand[] _longNamed = [.. commands.Where(static c => NameOf(c).Length > MaxPackedLength)];

    /// <summary>All commands, in the order of the table.</summary>
    public IReadOnlyList<RespCommand> All => commands;

    /// <summary>Returns the command or subcommand that the arguments name; null if there is none.</summary>
    public RespCommand? Find(RespArguments arguments) =>
        Find(arguments[0]) is { } command ? command.Subcommands is { } subcommands && arguments.Count > 1 ? subcommands.Find(arguments[1])
        : command : null;

    public RespCommand? Find(ReadOnlySpan<byte> name) =>
        name.Length > MaxPackedLength ? FindLong(name) : _byName.TryGetValue(Pack(name), out var command) ? command : null;

    /// <summary>Returns the command with a full name such as "client|list", or null.</summary>
    public RespCommand? FindByFullName(ReadOnlySpan<byte> name) =>
        name.IndexOf((byte)'|') is var bar and > 0 ? Find(name[..bar])?.Subcommands?.Find(name[(bar + 1)..]) : Find(name);

    /// <summary>Error text of Redis for an unknown command or subcommand.</summary>
    public string DescribeUnknown(RespArguments arguments)
    {
        if (Find(arguments[0]) is { } command)
            return $"ERR unknown subcommand '{Shorten(arguments[1], MaxQuoteLength)}'. Try {command.Name.ToUpperInvariant()} HELP.";
        var text = new StringBuilder();
        for (var i = 1; i < arguments.Count && text.Length < MaxQuoteLength; i++)
        {
            var room = MaxQuoteLength - text.Length;
            text.Append('\'').Append(Shorten(arguments[i], room)).Append("' ");
        }
        return $"ERR unknown command '{Shorten(arguments[0], MaxQuoteLength)}', with args beginning with: {text}";
    }

    /// <summary>Error text of Redis for wrong arguments of a subcommand.</summary>
    public static string DescribeWrongSubcommand(RespArguments arguments) =>
        $"ERR unknown subcommand or wrong number of arguments for '{Shorten(arguments[1], MaxQuoteLength)}'. Try "
        + $"{Shorten(arguments[0], MaxQuoteLength).ToUpperInvariant()} HELP.";

    /// <summary>Quotes the beginning of a client's text for an error message.</summary>
    public static string Quote(ReadOnlySpan<byte> text) => Shorten(text, MaxQuoteLength);

    private static string Shorten(ReadOnlySpan<byte> text, int length) => QuotedBytes.Quote(text[..Math.Min(text.Length, length)]);

    /// <summary>Packs up to 16 bytes into a number, with ASCII letters in lower case.</summary>
    private static UInt128 Pack(ReadOnlySpan<byte> name)
    {
        ulong low = 0, high = 0;
        for (var i = 0; i < name.Length; i++)
        {
            ulong c = name[i];
            if (c - 'A' <= 'Z' - 'A')
                c |= 0x20;
            if (i < 8)
                low |= c << (8 * i);
            else
                high |= c << (8 * (i - 8));
        }
        return new UInt128(high, low);
    }

    private static string NameOf(RespCommand command) => command.Name[(command.Name.IndexOf('|') + 1)..];

    private RespCommand? FindLong(ReadOnlySpan<byte> name)
    {
        foreach (var command in _longNamed)
        {
            if (Ascii.EqualsIgnoreCase(name, NameOf(command)))
                return command;
        }

        return null;
    }
}
