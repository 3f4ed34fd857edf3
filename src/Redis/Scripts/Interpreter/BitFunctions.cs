using System.Buffers.Binary;
using System.Globalization;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>bit</c>, which works on signed integers of 32 bits.</summary>
internal static class BitFunctions
{
    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .With("tobit", call => call.Return(Bits(call, 0)))
        .With("bnot", call => call.Return(~Bits(call, 0)))
        .With("bswap", call => call.Return(BinaryPrimitives.ReverseEndianness(Bits(call, 0))))
        .With("band", Fold((a, b) => a & b)).With("bor", Fold((a, b) => a | b)).With("bxor", Fold((a, b) => a ^ b))
        .With("lshift", Shift((a, b) => a << b)).With("rshift", Shift((a, b) => a >>> b)).With("arshift", Shift((a, b) => a >> b))
        .With("rol", Shift(int.RotateLeft)).With("ror", Shift(int.RotateRight))
        .With("tohex", ToHex);

    // Adding 2^52 + 2^51 rounds the number and leaves it in the low bits. Larger numbers lose bits as they do in Redis.
    private static int Bits(NativeCall call, int index) => (int)BitConverter.DoubleToInt64Bits(call.Number(index) + (3L << 51));

    private static Func<NativeCall, int> Shift(Func<int, int, int> function) => call => call.Return(function(Bits(call, 0), Bits(call, 1)));

    private static Func<NativeCall, int> Fold(Func<int, int, int> function) => call =>
    {
        var result = Bits(call, 0);
        for (var i = 1; i < call.Count; i++)
            result = function(result, Bits(call, i));
        return call.Return(result);
    };

    private static int ToHex(NativeCall call)
    {
        var digits = call.Has(1) ? Math.Clamp(Bits(call, 1), -8, 8) : 8;
        return call.Return(Bits(call, 0).ToString(digits < 0 ? "X8" : "x8", CultureInfo.InvariantCulture)[^Math.Abs(digits)..]);
    }
}
