using System.Numerics;
using System.Runtime.CompilerServices;
using System.Text;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Reads and allocates Lua values. A string holds one byte in each char.</summary>
internal static class LuaValues
{
    /// <summary>Bytes of a value in an array or on the stack.</summary>
    public const int SlotBytes = 24;

    public const int MaxPrintable = 1024;

    private const int FieldBytes = 60;

    /// <summary>An array with more slots for each field of the hash part does not grow for these fields, because it would be mostly empty.</summary>
    private const int MaxSlotsForField = 16;

    private static readonly string[] SingleBytes = [.. Enumerable.Range(0, 256).Select(code => ((char)code).ToString())];

    public static bool IsNil(this LuaValue value) => value.Type == LuaValueType.Nil;

    public static bool IsText(this LuaValue value) => value.Type is LuaValueType.String or LuaValueType.Number;

    public static string TypeName(this LuaValue value) => value.Type == LuaValueType.LightUserData ? "userdata" : value.TypeToString();

    /// <summary>Returns the text of a string or a number, or null.</summary>
    public static string? AsText(this LuaValue value) =>
        value.TryRead(out string text) ? text : value.Type == LuaValueType.Number ? LuaNumbers.Format(value.Read<double>()) : null;

    public static double? AsNumber(this LuaValue value, ScriptBudget budget)
    {
        if (!value.TryRead(out string text))
            return value.Type == LuaValueType.Number ? value.Read<double>() : null;
        budget.Spend(text.Length);
        return LuaNumbers.Parse(text);
    }

    /// <summary>Returns the value if it is a positive integer below <see cref="int.MaxValue"/>, or 0.</summary>
    public static int AsIndex(this LuaValue value) => value.TryRead(out int index) && index is > 0 and < int.MaxValue ? index : 0;

    /// <summary>Returns the result of <c>tostring</c> for a value without a metamethod.</summary>
    public static string Describe(this LuaValue value) => value.AsText()
        ?? (value.Type is LuaValueType.Nil or LuaValueType.Boolean ? value.ToString() : $"{value.TypeName()}: 0x{value.GetHashCode():x8}");

    /// <summary>Shortens a script's text for a message, and replaces all but printable ASCII.</summary>
    public static string Printable(string text) => new([.. text.Take(MaxPrintable).Select(c => c is >= ' ' and <= '~' ? c : '?')]);

    /// <summary>Returns an index whose value is followed by nil, or 0, by binary search.</summary>
    public static int Length(this LuaTable table)
    {
        long present = 0, absent = table.GetArraySpan().Length;
        if (absent == 0 || !table[absent].IsNil())
        {
            for (present = absent++; absent < int.MaxValue / 2 && !table[absent].IsNil(); absent *= 2)
                present = absent;
        }
        while (absent - present > 1)
        {
            var middle = (present + absent) / 2;
            (present, absent) = table[middle].IsNil() ? (present, middle) : (middle, absent);
        }
        return (int)present;
    }

    /// <summary>Assigns a value without metamethods.</summary>
    /// <remarks>The table's indexer moves other keys, which misleads a traversal. So it gets no key that has a slot, even a cleared one.</remarks>
    /// <param name="capacity">The number of fields for which the table was created, if known.</param>
    public static void Set(this ScriptRun run, LuaTable table, LuaValue key, LuaValue value, int capacity = 0)
    {
        if (key.IsNil() || (key.Type == LuaValueType.Number && double.IsNaN(key.Read<double>())))
            throw run.Error(key.IsNil() ? "table index is nil" : "table index is NaN");
        run.Budget.Spend(16);
        ref var slot = ref LuaInternals.SlotOf(table, key);
        if (!Unsafe.IsNullRef(ref slot))
        {
            slot = value;
            return;
        }

        var slots = table.GetArraySpan().Length;
        run.Budget.Reserve(GrowthBytes(run.Budget, table, key, capacity));
        table[key] = value;

        // An array that has grown also takes the key behind its end. Otherwise a sequence would continue in the hash part for good.
        while (table.GetArraySpan().Length > slots)
        {
            slots = table.GetArraySpan().Length;
            if (slots / MaxSlotsForField > LuaInternals.UsedFields(table) || Unsafe.IsNullRef(ref LuaInternals.SlotOf(table, slots + 1)))
                return;
            run.Budget.Reserve(GrowthBytes(run.Budget, table, slots + 1, capacity));
            table[slots + 1] = table[slots + 1];
        }
    }

    public static LuaTable NewTable(this ScriptBudget budget, int slots, int fields)
    {
        budget.Reserve((long)slots * SlotBytes + (long)BitOperations.RoundUpToPowerOf2((uint)fields) * FieldBytes);

        // LuaCSharp ignores a capacity of 1.
        return new(slots == 1 ? 2 : slots, fields);
    }

    public static string NewText(this ScriptBudget budget, ReadOnlySpan<byte> bytes)
    {
        budget.ReserveText(bytes.Length);
        return bytes.Length == 1 ? SingleBytes[bytes[0]] : Encoding.Latin1.GetString(bytes);
    }

    public static string NewText(this ScriptBudget budget, ReadOnlySpan<char> text)
    {
        budget.ReserveText(text.Length);
        return text.Length == 1 ? SingleBytes[(byte)text[0]] : new(text);
    }

    public static byte[] NewBytes(this ScriptBudget budget, string text)
    {
        budget.Reserve(text.Length);
        budget.Spend(text.Length);
        return Encoding.Latin1.GetBytes(text);
    }

    // Both parts of a table double when they are full.
    private static long GrowthBytes(ScriptBudget budget, LuaTable table, LuaValue key, int capacity)
    {
        const int MinSlots = 8, MaxArrayGap = 4096, SmallCount = 256, MovedBytes = 32;
        var (index, slots, fields) = (key.AsIndex(), table.GetArraySpan().Length, LuaInternals.UsedFields(table));
        if (index == 0 || index > Math.Max(MinSlots, slots + Math.Min(slots, MaxArrayGap)))
            return fields >= Math.Max(SmallCount, capacity) && BitOperations.IsPow2(fields) ? 2L * fields * FieldBytes : 0;

        // The array also grows over the following indexes that the other part has. Their move has a list with room for all fields.
        var last = index;
        while (!table[last + 1].IsNil())
            last++;
        budget.Spend(16L * (last - index));
        return (long)BitOperations.RoundUpToPowerOf2((uint)last) * SlotBytes + (long)BitOperations.RoundUpToPowerOf2((uint)fields) * MovedBytes;
    }
}
