using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>cjson</c>.</summary>
internal static class JsonFunctions
{
    /// <summary>The value <c>cjson.null</c>.</summary>
    public static readonly LuaValue Null = LuaValue.FromObject(new object());

    public static ReadOnlyTable Create() => Create(ownSettings: null);

    /// <param name="ownSettings">The settings of a result of <c>cjson.new</c>. The shared library uses those of the run.</param>
    private static ReadOnlyTable Create(JsonSettings? ownSettings)
    {
        return new ReadOnlyTable()
            .With("_NAME", "cjson")
            .With("_VERSION", "2.1.0")
            .With("null", Null)
            .With("new", call => call.Return(Create(new()).Contents))
            .WithWaiting("encode", call => EncodeAsync(call, SettingsOf(call)))
            .With("decode", call => call.Return(JsonDecoder.Read(call.Run, SettingsOf(call), WithOneArgument(call).Text(0))))
            .With("encode_max_depth", Setting((call, json) => json.EncodeDepth = Positive(call, json.EncodeDepth, JsonSettings.MaxDepth)))
            .With("decode_max_depth", Setting((call, json) => json.DecodeDepth = Positive(call, json.DecodeDepth, JsonSettings.MaxDepth)))
            .With("encode_number_precision", Setting((call, json) => json.Digits = Positive(call, json.Digits, 14)))
            .With("encode_keep_buffer", call => call.Return(IsOn(call, true)))
            .With("decode_invalid_numbers", Setting((call, json) => json.CanDecodeInvalidNumbers = IsOn(call, json.CanDecodeInvalidNumbers)))
            .With("encode_invalid_numbers", Setting(SetInvalidNumbers))
            .With("encode_sparse_array", call => SetSparse(call, SettingsOf(call)));

        JsonSettings SettingsOf(NativeCall call) => ownSettings ?? call.Run.Libraries.Json;

        Func<NativeCall, int> Setting(Func<NativeCall, JsonSettings, LuaValue> change) => call => call.Return(change(call, SettingsOf(call)));
    }

    private static async ValueTask<int> EncodeAsync(NativeCall call, JsonSettings json)
    {
        var encoder = new JsonEncoder(call.Run, json);
        await encoder.WriteAsync(WithOneArgument(call)[0]);
        return call.Return(encoder.Output.ToText());
    }

    private static NativeCall WithOneArgument(NativeCall call) => call.Count == 1 ? call : throw call.BadArgument(0, "expected 1 argument");

    private static int Positive(NativeCall call, int current, int max) =>
        call.Integer(0, current) is >= 1 and var value ? Math.Min(value, max) : throw call.BadArgument(0, $"expected integer between 1 and {max}");

    private static bool IsOn(NativeCall call, bool current) => call.Has(0) ? call[0].ToBoolean() && call[0] != "off" : current;

    private static LuaValue SetInvalidNumbers(NativeCall call, JsonSettings json)
    {
        if (call.Has(0))
            json.InvalidNumbers = call[0] == "null" ? "null" : IsOn(call, false) ? "on" : "off";
        return json.InvalidNumbers == "null" ? "null" : json.InvalidNumbers == "on";
    }

    private static int SetSparse(NativeCall call, JsonSettings json)
    {
        json.Sparse = (IsOn(call, json.Sparse.IsObject), call.Integer(1, json.Sparse.Ratio), call.Integer(2, json.Sparse.Safe));
        return call.Return(json.Sparse.IsObject, json.Sparse.Ratio, json.Sparse.Safe);
    }
}
