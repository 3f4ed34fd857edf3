namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>math</c> of Lua 5.1.</summary>
internal static class MathFunctions
{
    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .With("pi", Math.PI).With("huge", double.PositiveInfinity)
        .With("abs", Unary(Math.Abs)).With("ceil", Unary(Math.Ceiling)).With("floor", Unary(Math.Floor)).With("sqrt", Unary(Math.Sqrt))
        .With("exp", Unary(Math.Exp)).With("log", Unary(Math.Log)).With("log10", Unary(Math.Log10)).With("pow", Binary(Math.Pow))
        .With("sin", Unary(Math.Sin)).With("cos", Unary(Math.Cos)).With("tan", Unary(Math.Tan))
        .With("asin", Unary(Math.Asin)).With("acos", Unary(Math.Acos)).With("atan", Unary(Math.Atan)).With("atan2", Binary(Math.Atan2))
        .With("sinh", Unary(Math.Sinh)).With("cosh", Unary(Math.Cosh)).With("tanh", Unary(Math.Tanh))
        .With("deg", Unary(double.RadiansToDegrees)).With("rad", Unary(double.DegreesToRadians))
        .With("fmod", Binary((a, b) => a % b)).With("mod", Binary((a, b) => a % b))
        .With("ldexp", Binary((a, b) => Math.ScaleB(a, (int)b))).With("frexp", SplitExponent).With("modf", SplitFraction)
        .With("min", Fold((a, b) => b < a ? b : a)).With("max", Fold((a, b) => b > a ? b : a))
        .With("random", NextRandom).With("randomseed", SetSeed);

    private static Func<NativeCall, int> Unary(Func<double, double> function) => call => call.Return(function(call.Number(0)));

    private static Func<NativeCall, int> Binary(Func<double, double, double> function) =>
        call => call.Return(function(call.Number(0), call.Number(1)));

    private static Func<NativeCall, int> Fold(Func<double, double, double> function) => call =>
    {
        var result = call.Number(0);
        for (var i = 1; i < call.Count; i++)
            result = function(result, call.Number(i));
        return call.Return(result);
    };

    private static int SplitExponent(NativeCall call)
    {
        var value = call.Number(0);
        var exponent = value == 0 || !double.IsFinite(value) ? 0 : Math.ILogB(value) + 1;
        return call.Return(Math.ScaleB(value, -exponent), exponent);
    }

    private static int SplitFraction(NativeCall call)
    {
        var value = call.Number(0);
        return call.Return(Math.Truncate(value), double.IsInfinity(value) ? 0 : value % 1);
    }

    // The generator is lrand48 of POSIX, so a seed gives the same numbers as in Redis.
    private static int SetSeed(NativeCall call)
    {
        call.Run.Libraries.Seed = ((long)(uint)(long)call.Number(0) << 16) | 0x330E;
        return call.Return();
    }

    private static int NextRandom(NativeCall call)
    {
        var seed = ((call.Run.Libraries.Seed ?? Random.Shared.NextInt64()) * 0x5DEECE66D + 11) & ((1L << 48) - 1);
        call.Run.Libraries.Seed = seed;
        var fraction = (seed >> 17) % int.MaxValue / (double)int.MaxValue;
        if (call.Count == 0)
            return call.Return(fraction);
        if (call.Count > 2)
            throw call.Run.Error("wrong number of arguments");
        double low = call.Count == 1 ? 1 : call.Integer(0), high = call.Integer(call.Count - 1);
        return low <= high ? call.Return(Math.Floor(fraction * (high - low + 1)) + low) : throw call.BadArgument(call.Count - 1, "interval is empty");
    }
}
