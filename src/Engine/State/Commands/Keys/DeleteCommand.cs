using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>Removes keys. Result: Ok and the number of keys that existed. Body: keys (length, bytes each) to the end.</summary>
public readonly ref struct DeleteCommand : ICommand<DeleteCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<DeleteCommand>(
        CommandKind.Delete,
        CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        ForClients = CommandDefinition.IsWellFormed<DeleteCommand>,
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Keys) : default,
        EstimateMinimum = static body => (0, TryRead(body, out var command) ? command.Accesses : 0),
    };

    private readonly ReadOnlySpan<byte> _keys;

    private DeleteCommand(ReadOnlySpan<byte> keys) => _keys = keys;

    /// <summary>Appends a command for one key to <paramref name="into"/>. <see cref="AddKey"/> adds more.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        EncodeEmpty(into);
        AddKey(into, key);
    }

    /// <summary>Appends a command without keys.</summary>
    public static void EncodeEmpty(PooledBuffer into) => into.WriteEnvelope(CommandKind.Delete);

    /// <summary>Adds a key to the command at the end of <paramref name="into"/>.</summary>
    public static void AddKey(PooledBuffer into, ReadOnlySpan<byte> key) => into.WriteBytes(key);

    public static bool TryRead(ReadOnlySpan<byte> body, out DeleteCommand command)
    {
        command = new DeleteCommand(body);
        return command.Keys.TryCountBytes(out _);
    }

    /// <summary>Records that the command looks up or removes: each key counts twice.</summary>
    private long Accesses
    {
        get
        {
            var accesses = 0L;
            for (var keys = Keys; keys.TryReadBytes(out _);)
                accesses += 2;
            return accesses;
        }
    }

    /// <summary>A reader over the keys. Read each by <see cref="ByteReader.TryReadBytes"/>.</summary>
    public ByteReader Keys => new(_keys);

    void ICommand<DeleteCommand>.Apply(CommandContext context)
    {
        var removed = 0L;
        // Checks all keys before the first is removed: a refusal must not leave half of the command.
        for (var all = context.Guards.AreInForce ? Keys : default; all.TryReadBytes(out var key);)
        {
            if (!context.Keys.GuardsAllow(key))
                return;
        }

        var keys = Keys;
        while (!context.Meter.IsExceeded && keys.TryReadBytes(out var key))
        {
            // A key above the ceiling cannot exist.
            if (key.Length <= CommandLimits.KeyCeiling && context.Keys.Remove(key))
                removed++;
        }
        context.Reply.WriteNumber(removed);
    }
}
