using System.Reflection;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using EngineCommands = RaftKv.Engine.State.Machine.CommandTable;
using RedisCommands = RaftKv.Redis.Commands.CommandTable;

namespace RaftKv.Tests.Unit.State.Stacks;

/// <summary>
/// The lines that the data type "stack" needs in the tables of the product, as docs/inside/extend.md lists them. Only tests have this type,
/// so the lines are added by reflection, under numbers and names that the product does not use.
/// </summary>
internal static class StackTables
{
    public const ValueKind Kind = (ValueKind)15;
    public const CommandKind Push = (CommandKind)250, Peek = (CommandKind)251;
    public const int Level = 3;

    public static void Add()
    {
        Table<ValueKindDefinition>(typeof(ValueKindTable), "ByKind")[(int)Kind] = new(Kind, "stack", Level);

        var levels = Table<byte>(typeof(FeatureLevel), "Levels");
        (levels[(int)Push], levels[(int)Peek]) = (Level, Level);

        var commands = Table<CommandDefinition>(typeof(EngineCommands), "ByKind");
        (commands[(int)Push], commands[(int)Peek]) = (StackPushCommand.Definition, StackPeekCommand.Definition);

        var redis = new CommandIndex(
        [
            .. RedisCommands.All,
            new("stack.push", 3, CommandFlags.Write, new(1, 1, 1), "stack", "Puts an item on a stack.") { Encode = StackCommands.Push },
            new("stack.peek", 2, CommandFlags.ReadOnly, new(1, 1, 1), "stack", "Returns the top item.") { Encode = StackCommands.Peek },
        ]);
        var byName = typeof(CommandIndex).GetField("_byName", BindingFlags.NonPublic | BindingFlags.Instance)!;
        byName.SetValue(RedisCommands.Index, byName.GetValue(redis));
    }

    private static T[] Table<T>(Type type, string field) => (T[])type.GetField(field, BindingFlags.NonPublic | BindingFlags.Static)!.GetValue(null)!;
}
